package raft_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/raft"
)

func member(id string) raft.Peer { return raft.Peer{ID: raft.PeerID(id), Addr: id + ":7000"} }

func members(ids ...string) (list []raft.Peer) {
	for _, id := range ids {
		list = append(list, member(id))
	}
	return list
}

func TestConfigurationValidate(t *testing.T) {
	with := func(addr string, priority int) []raft.Peer {
		return []raft.Peer{{ID: "a", Addr: addr, Priority: priority}}
	}
	type conf = raft.Configuration
	for name, c := range map[string]struct {
		c       conf
		problem string // empty: valid
	}{
		"one voter":     {conf{Voters: members("a")}, ""},
		"three and one": {conf{Voters: members("a", "b", "c"), Learners: members("d")}, ""},
		"joint":         {conf{Voters: members("a"), Outgoing: members("a", "b")}, ""},
		"demotion": {
			conf{Voters: members("a"), Outgoing: members("b"), Learners: members("b")}, "",
		},
		"IPv6":             {conf{Voters: with("[::1]:80", 0)}, ""},
		"priority":         {conf{Voters: with("h:80", 7)}, ""},
		"nothing":          {conf{}, "no voter"},
		"only learners":    {conf{Learners: members("a")}, "no voter"},
		"only outgoing":    {conf{Outgoing: members("a")}, "no voter"},
		"voter twice":      {conf{Voters: members("a", "b", "a")}, "voter a is listed twice"},
		"learner twice":    {conf{Voters: members("a"), Learners: members("b", "b")}, "learner b is"},
		"outgoing twice":   {conf{Voters: members("a"), Outgoing: members("b", "b")}, "outgoing voter b"},
		"both":             {conf{Voters: members("a"), Learners: members("a")}, "both voter and"},
		"bad id":           {conf{Voters: members("a b")}, "contains ' '"},
		"no id":            {conf{Voters: []raft.Peer{{Addr: "h:1"}}}, "voter 0"},
		"no address":       {conf{Voters: with("", 0)}, "need host:port"},
		"no port":          {conf{Voters: with("host", 0)}, "need host:port"},
		"empty port":       {conf{Voters: with("host:", 0)}, "need host:port"},
		"no host":          {conf{Voters: with(":80", 0)}, "need host:port"},
		"bare IPv6":        {conf{Voters: with("::1:80", 0)}, "need host:port"},
		"low priority":     {conf{Voters: with("h:80", -2)}, "priority -2"},
		"nobody may lead":  {conf{Voters: with("h:80", raft.NeverLeader)}, "NeverLeader"},
		"learner priority": {conf{Voters: members("b"), Learners: with("h:80", -9)}, "priority -9"},
	} {
		err := c.c.Validate()
		if c.problem == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, c.problem, name)
		}
	}
}

func TestConfigurationValidateReportsAll(t *testing.T) {
	c := raft.Configuration{
		Voters:   []raft.Peer{{ID: "a", Addr: "x"}, {ID: "a", Addr: "h:1", Priority: -5}},
		Learners: []raft.Peer{{ID: "", Addr: "h:1"}, {ID: "a", Addr: "h:1"}},
	}
	err := c.Validate()
	for _, problem := range []string{"need host:port", "twice", "priority -5", "learner 0", "both"} {
		require.ErrorContains(t, err, problem)
	}
}

func TestConfigurationHasOneWitnessBesideTwoFullVoters(t *testing.T) {
	w, x := member("w"), member("x")
	w.Priority, x.Priority = raft.Witness, raft.Witness
	c := raft.Configuration{Voters: append(members("a", "b"), w), Learners: []raft.Peer{x}}
	require.NoError(t, c.Validate())
	require.Contains(t, c.String(), "(witness)")
	decoded, err := raft.DecodeConfiguration(0, raft.EncodeConfiguration(c))
	require.NoError(t, err)
	require.True(t, decoded.IsWitness("w") && decoded.IsWitness("x") && !decoded.IsWitness("a"))

	c.Outgoing = append(members("a"), w)
	require.ErrorContains(t, c.Validate(), "needs two full voters")
	c = raft.Configuration{Voters: append(members("a", "b", "c"), w, x)}
	require.ErrorContains(t, c.Validate(), "only one may be")
}

func TestConfigurationIsBounded(t *testing.T) {
	many := make([]raft.Peer, 1000)
	for i := range many {
		many[i] = member(fmt.Sprint("n", i))
	}
	c := raft.Configuration{Voters: many[:1], Learners: many[1:]}
	require.NoError(t, c.Validate())
	c.Outgoing = append(members("one-more"), many...)
	require.ErrorContains(t, c.Validate(), "1001 outgoing")
}

func TestConfigurationMethods(t *testing.T) {
	c := raft.Configuration{
		Voters: members("a", "b"), Learners: members("c", "d"), Outgoing: members("a", "d", "e"),
	}
	require.True(t, c.Joint())
	for id, part := range map[raft.PeerID]struct{ voter, learner, member bool }{
		"a": {true, false, true}, "b": {true, false, true}, "c": {false, true, true},
		"d": {true, true, true}, "e": {true, false, true}, "f": {}, "": {},
	} {
		require.Equal(t, part.voter, c.IsVoter(id), id)
		require.Equal(t, part.learner, c.IsLearner(id), id)
		p, ok := c.Peer(id)
		require.Equal(t, part.member, ok, id)
		if ok {
			require.Equal(t, member(string(id)), p)
		}
	}
	require.Equal(t, members("a", "b", "c", "d", "e"), c.Members())
	require.Equal(t, "voters [a=a:7000 b=b:7000] learners [c=c:7000 d=d:7000] "+
		"outgoing [a=a:7000 d=d:7000 e=e:7000]", c.String())
	simple := raft.Configuration{Index: 17, Voters: members("a", "b", "c"),
		Incarnations: []raft.Incarnation{{ID: "a", Number: 1}, {ID: "b", Number: 2}}}
	simple.Voters[0].Priority, simple.Voters[1].Priority = 5, raft.NeverLeader
	require.False(t, simple.Joint())
	require.Equal(t, "index 17: voters [a=a:7000 (priority 5) b=b:7000 (never leader) c=c:7000] "+
		"without a vote [c=c:7000]", fmt.Sprint(simple), "a value prints like a pointer")
}

func TestParsePeers(t *testing.T) {
	t.Parallel()
	peers, err := raft.ParsePeers("n1=10.0.0.1:7000, n2=[::1]:7000")
	require.NoError(t, err)
	require.Equal(t, []raft.Peer{
		{ID: "n1", Addr: "10.0.0.1:7000"}, {ID: "n2", Addr: "[::1]:7000"},
	}, peers)
	none, err := raft.ParsePeers("")
	require.NoError(t, err)
	require.Empty(t, none)
	for list, problem := range map[string]string{
		"n1":                    `"n1" is not id=host:port`,
		"n1=a:1,,":              `"" is not id=host:port`,
		"n1=a":                  `peer n1 has address "a", need host:port`,
		"=a:1":                  "peer 0: ",
		"n1=a:1,n1=b:1":         "peer n1 is listed twice",
		"n1=a:1,n2=b,n3=c:1:1 ": "n3 has address",
	} {
		_, err := raft.ParsePeers(list)
		require.ErrorContains(t, err, problem, list)
	}
}

func TestConfigurationCloneSharesNothing(t *testing.T) {
	c := raft.Configuration{
		Index: 3, Voters: members("a"), Learners: members("b"), Outgoing: members("c"),
	}
	d := c.Clone()
	require.Equal(t, c, d)
	d.Voters[0].ID, d.Learners[0].ID, d.Outgoing[0].ID = "x", "x", "x"
	require.Equal(t, raft.Configuration{
		Index: 3, Voters: members("a"), Learners: members("b"), Outgoing: members("c"),
	}, c)
}

// drawConfiguration draws a valid one.
func drawConfiguration(t *rapid.T) raft.Configuration {
	list := func(label, ids string, least int) (out []raft.Peer) {
		pick := rapid.SliceOfNDistinct(rapid.SampledFrom([]byte(ids)), least, len(ids), rapid.ID[byte])
		for _, id := range pick.Draw(t, label) {
			p := member(string(id))
			p.Priority = rapid.IntMin(0).Draw(t, "priority")
			out = append(out, p)
		}
		return out
	}
	return raft.Configuration{
		Index:    raft.Index(rapid.Uint64().Draw(t, "index")),
		Voters:   list("voters", "abcde", 1),
		Learners: list("learners", "fgh", 0),
		Outgoing: list("outgoing", "abcfgh", 0),
		Origin:   rapid.Uint32().Draw(t, "origin"),
	}
}

func TestConfigurationRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawConfiguration(t)
		data := raft.EncodeConfiguration(c)
		kept := slices.Clone(data)
		got, err := raft.DecodeConfiguration(c.Index, data)
		require.NoError(t, err)
		require.Equal(t, c, got)
		require.Equal(t, data, raft.EncodeConfiguration(got), "the same configuration is the same bytes")
		clear(data)
		require.Equal(t, c, got, "what was decoded shares no memory with the input")
		for cut := range kept {
			_, err := raft.DecodeConfiguration(1, kept[:cut])
			require.Error(t, err, "cut off at %d", cut)
		}
		_, err = raft.DecodeConfiguration(1, append(kept, rapid.Byte().Draw(t, "trailing")))
		require.ErrorContains(t, err, "trailing")
	})
}

// TestConfigurationBytes holds the format: members of different versions must agree on it.
func TestConfigurationBytes(t *testing.T) {
	c := raft.Configuration{Index: 9, Voters: []raft.Peer{{ID: "a", Addr: "h:1", Priority: 2}}}
	require.Equal(t, "81a6766f746572739183a461646472a3683a31a26964a161a87072696f7269747902",
		hex.EncodeToString(raft.EncodeConfiguration(c)))
	c.Learners, c.Outgoing = members("b"), members("c")
	require.Equal(t, "83a86c6561726e6572739182a461646472a6623a37303030a26964a162"+
		"a86f7574676f696e679182a461646472a6633a37303030a26964a163"+
		"a6766f746572739183a461646472a3683a31a26964a161a87072696f7269747902",
		hex.EncodeToString(raft.EncodeConfiguration(c)))
	c = raft.Configuration{Voters: members("a"), Origin: 0x4f9cdd88}
	require.Equal(t, "82a66f726967696ece4f9cdd88a6766f746572739182a461646472a6613a37303030a26964a161",
		hex.EncodeToString(raft.EncodeConfiguration(c)))
}

func encode(t testing.TB, v any) (out []byte) {
	require.NoError(t, codec.NewEncoderBytes(&out, &codec.MsgpackHandle{WriteExt: true}).Encode(v))
	return out
}

func TestConfigurationFieldsMayBeAdded(t *testing.T) {
	got, err := raft.DecodeConfiguration(5, encode(t, map[string]any{
		"zone": map[string]any{"x": []int{1, 2}},
		"voters": []any{
			map[string]any{"id": "a", "addr": "h:1", "weight": 3},
		},
	}))
	require.NoError(t, err)
	require.Equal(t, raft.Configuration{Index: 5, Voters: []raft.Peer{{ID: "a", Addr: "h:1"}}}, got)
}

func TestConfigurationMalformed(t *testing.T) {
	for name, data := range map[string][]byte{
		"nothing":         nil,
		"nil":             {0xc0},
		"a number":        {7},
		"text":            []byte("configuration"),
		"no voter":        encode(t, map[string]any{"voters": []any{}}),
		"invalid":         encode(t, map[string]any{"voters": []any{map[string]any{"id": "a"}}}),
		"voters a number": encode(t, map[string]any{"voters": 3}),
		"id a list":       encode(t, map[string]any{"voters": []any{map[string]any{"id": []int{1}}}}),
	} {
		_, err := raft.DecodeConfiguration(1, data)
		require.Error(t, err, name)
		require.ErrorContains(t, err, "index 1", name)
	}
}

// TestConfigurationHostileLengths feeds lengths that promise far more than there is.
func TestConfigurationHostileLengths(t *testing.T) {
	for _, head := range []string{"dfffffffff", "ddffffffff", "81a6766f74657273ddffffffff",
		"81a6766f746572739181a26964dbffffffff", "81a6766f746572739181a26964c6ffffffff",
		"dfffffffffa6766f74657273ddffffffffdfffffffff"} {
		data, err := hex.DecodeString(head)
		require.NoError(t, err)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err = raft.DecodeConfiguration(1, data)
		runtime.ReadMemStats(&after)
		require.Error(t, err, head)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4<<20), head)
	}
	// Nesting without end must not exhaust the stack.
	deep := append([]byte("\x81\xa4zone"), bytes.Repeat([]byte{0x91}, 1<<20)...)
	_, err := raft.DecodeConfiguration(1, deep)
	require.Error(t, err)
}

func FuzzDecodeConfiguration(f *testing.F) {
	f.Add(raft.EncodeConfiguration(raft.Configuration{Voters: members("a", "b", "c")}))
	f.Add(raft.EncodeConfiguration(raft.Configuration{
		Voters: members("a"), Learners: members("b"), Outgoing: members("c"),
	}))
	f.Add([]byte("\xdf\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := raft.DecodeConfiguration(7, data)
		if err != nil {
			return
		}
		require.NoError(t, c.Validate())
		again, err := raft.DecodeConfiguration(7, raft.EncodeConfiguration(c))
		require.NoError(t, err)
		require.Equal(t, c, again)
	})
}

// An empty member takes a byte, and hundreds once it is decoded.
func TestDecodeConfigurationCountsMembersFirst(t *testing.T) {
	for _, members := range []int{2000, 60_000, 8 << 20} {
		data := append([]byte{0x81, 0xa6}, "voters"...)
		data = append(data, 0xdd, byte(members>>24), byte(members>>16), byte(members>>8), byte(members))
		data = append(data, bytes.Repeat([]byte{0x80}, members)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := raft.DecodeConfiguration(1, data)
		runtime.ReadMemStats(&after)
		require.ErrorContains(t, err, "the limit is")
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(1<<20))
	}
}
