package member

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var changeRequest = AdminRequest{
	ID: 7, Op: OpChangePeers, IfIndex: 9, Patience: time.Second,
	Edits: []message.Edit{
		{Kind: message.EditReplace, Peers: []raft.Peer{{ID: "a", Addr: "a:1", Priority: -1}},
			Learners: []raft.Peer{{ID: "b", Addr: "b:1"}}},
		{Kind: message.EditRemove, Peers: []raft.Peer{{ID: "c"}}},
	},
}

// TestAdminWireFormat pins the bytes of version 1, see docs/internals/FORMAT.md: members of several
// releases speak to each other.
func TestAdminWireFormat(t *testing.T) {
	b, err := EncodeAdminRequest(&changeRequest)
	require.NoError(t, err)
	require.Equal(t, ""+
		"4a5250510185a565646974739283a46b696e6408a86c6561726e6572739182a461646472a3623a31a26964a1"+
		"62a570656572739183a461646472a3613a31a26964a161a87072696f72697479ff82a46b696e6403a5706565"+
		"72739181a26964a163a2696407a869665f696e64657809a26f7001a870617469656e6365d103e876172adc",
		hex.EncodeToString(b))
	b, err = EncodeAdminReply(&AdminReply{
		Pending: true, Known: true, To: "b", Unknown: true,
		Configuration: raft.Configuration{
			Index: 5, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}}, Origin: 3,
		},
		Err: remoteError{"slow", []error{raft.ErrBusy, raft.ErrCatchUp}},
	})
	require.NoError(t, err)
	require.Equal(t, ""+
		"4a5250410188ad636f6e66696775726174696f6ec42082a66f726967696e03a6766f746572739182a4616464"+
		"72a3613a31a26964a161a66572726f727392040aa5696e64657805a56b6e6f776ec3a770656e64696e67c3a4"+
		"74657874a4736c6f77a2746fa162a7756e6b6e6f776ec3a0621785", hex.EncodeToString(b))
}

// TestAdminErrorsKeepTheirIdentity on the way, and their text.
func TestAdminErrorsKeepTheirIdentity(t *testing.T) {
	for _, e := range adminErrors {
		failed := AdminReply{Unknown: true, Err: fmt.Errorf("%w: %w: text", e, raft.ErrBusy)}
		b, err := EncodeAdminReply(&failed)
		require.NoError(t, err)
		got, err := DecodeAdminReply(b)
		require.NoError(t, err)
		require.ErrorIs(t, got.Err, e)
		require.ErrorIs(t, got.Err, raft.ErrBusy)
		require.Equal(t, failed.Err.Error(), got.Err.Error())
		require.True(t, got.Unknown)
	}
}

// TestAdminDamageIsNoticed flips a bit or cuts.
func TestAdminDamageIsNoticed(t *testing.T) {
	request, err := EncodeAdminRequest(&changeRequest)
	require.NoError(t, err)
	reply, err := EncodeAdminReply(&AdminReply{To: "b"})
	require.NoError(t, err)
	rapid.Check(t, func(t *rapid.T) {
		for _, b := range [][]byte{request, reply} {
			b = bytes.Clone(b)
			if rapid.Bool().Draw(t, "cut") {
				b = b[:rapid.IntRange(0, len(b)-1).Draw(t, "at")]
			} else {
				b[rapid.IntRange(0, len(b)-1).Draw(t, "byte")] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
			}
			_, err := DecodeAdminRequest(b)
			_, err2 := DecodeAdminReply(b)
			if err == nil || err2 == nil {
				t.Fatal("damage was not noticed")
			}
		}
	})
}

// sealed gives a body the head and the checksum that it would have from a member.
func sealed(magic string, body []byte) []byte {
	b := append(append([]byte(magic), adminVersion), body...)
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b))
}

// hostileMaps are bodies that a lenient msgpack decoder would take, or work hard at.
var hostileMaps = map[string]string{
	"nothing":            "",
	"nil":                "c0",
	"array":              "920102",
	"string":             "a3616263",
	"trailing":           "80c0",
	"cut off":            "81a26964",
	"wrong type":         "82a26964a3616263a26f7001",
	"negative":           "82a26964ffa26f7001",
	"a key twice":        "83a2696401a2696402a26f7001",
	"a key twice inside": "83a565646974739182a46b696e6402a46b696e6401a2696401a26f7001",
	"an unknown twice":   "84a17801a17802a2696401a26f7001",
	"4 GiB of bytes":     "81a178c6ffffffff",
	"4 GiB of text":      "81a474657874dbffffffff",
	"4 Gi of edits":      "81a56564697473ddffffffff",
	"4 Gi of errors":     "81a66572726f7273ddffffffff",
	"4 Gi of anything":   "81a178ddffffffff",
	"4 Gi of pairs":      "dfffffffff",
	"nesting":            "81a178" + strings.Repeat("91", 60<<10),
	"keys of arrays":     "81a178819101c0",
}

func hostileBodies(t testing.TB) (all map[string][]byte) {
	all = map[string][]byte{}
	for name, text := range hostileMaps {
		b, err := hex.DecodeString(text)
		require.NoError(t, err)
		all[name] = b
	}
	many := func(key string, element byte) []byte {
		b := append([]byte{0x81, 0xa0 | byte(len(key))}, key...)
		b = binary.BigEndian.AppendUint16(append(b, 0xdc), 60<<10)
		return append(b, bytes.Repeat([]byte{element}, 60<<10)...)
	}
	all["many edits"] = many("edits", 0x80)
	all["many errors"] = many("errors", 0)
	all["many unknown"] = many("x", 0x80)
	return all
}

func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// TestHostileAdminBodies: none is a request, and none of what has a length takes much memory: a
// body of the largest size that claims no more than it has takes up to 16 MiB for a moment, one
// that claims more next to nothing.
func TestHostileAdminBodies(t *testing.T) {
	slow.Test(t)
	for name, body := range hostileBodies(t) {
		limit := uint64(1 << 20)
		if strings.HasPrefix(name, "many") {
			limit = 16 << 20
		}
		request, reply := sealed(adminRequestMagic, body), sealed(adminReplyMagic, body)
		require.Less(t, allocated(func() {
			_, err := DecodeAdminRequest(request)
			require.ErrorIs(t, err, raft.ErrCorrupt, name)
		}), limit, name)
		require.Less(t, allocated(func() { _, _ = DecodeAdminReply(reply) }), limit, name)
	}
	for _, name := range []string{"nil", "array", "a key twice", "an unknown twice", "many errors"} {
		_, err := DecodeAdminReply(sealed(adminReplyMagic, hostileBodies(t)[name]))
		require.ErrorIs(t, err, raft.ErrCorrupt, name)
	}
	_, err := DecodeAdminReply(sealed(adminReplyMagic, make([]byte, adminMaxBytes)))
	require.ErrorIs(t, err, raft.ErrCorrupt)
	later, err := hex.DecodeString("83a2696407a36e657781a1789301c002a26f7001")
	require.NoError(t, err)
	_, err = DecodeAdminRequest(sealed(adminRequestMagic, later))
	require.NoError(t, err, "a field of a later release is ignored")
}

func TestHostileAdminNumbers(t *testing.T) {
	encoded := func(magic string, w any) []byte {
		b, err := seal(magic, w)
		require.NoError(t, err)
		return b
	}
	_, err := DecodeAdminRequest(encoded(adminRequestMagic, &wireAdminRequest{Op: 1}))
	require.NoError(t, err)
	long := strings.Repeat("x", raft.MaxIDBytes+1)
	for _, w := range []wireAdminRequest{
		{Op: 1, Patience: math.MaxInt64}, {Op: 1, Patience: -1}, {Op: 1, IfIndex: adminMaxNumber},
		{Op: 5},
		{Op: 1, Patience: adminMaxPatience.Milliseconds() + 1}, {Op: 2, To: long}, {Op: 2, To: "a b"},
		{Op: 1, Edits: make([]wireEdit, adminMaxNamed+1)},
		{Op: 1, Edits: []wireEdit{{Kind: 1, Peers: make([]wirePeer, adminMaxNamed)}}},
	} {
		_, err := DecodeAdminRequest(encoded(adminRequestMagic, &w))
		require.ErrorIs(t, err, raft.ErrCorrupt, "%.100v", w)
	}
	for _, w := range []wireAdminReply{
		{Index: adminMaxNumber}, {To: long}, {Text: "x", Errors: make([]int, adminMaxErrors+1)},
		{Errors: []int{1}}, {Configuration: []byte("x")},
	} {
		_, err := DecodeAdminReply(encoded(adminReplyMagic, &w))
		require.ErrorIs(t, err, raft.ErrCorrupt, "%v", w)
	}
	r, err := DecodeAdminReply(encoded(adminReplyMagic, &wireAdminReply{
		Text: "x", Errors: []int{-1, math.MaxInt, 1},
	}))
	require.NoError(t, err)
	require.ErrorIs(t, r.Err, adminErrors[1], "of errors that are not known the text is left")

	_, err = EncodeAdminRequest(&AdminRequest{Op: OpTransfer, To: "a b"})
	require.ErrorIs(t, err, raft.ErrNotElectable)
	_, err = EncodeAdminRequest(&AdminRequest{
		Op: OpChangePeers, Edits: make([]message.Edit, adminMaxNamed+1),
	})
	require.ErrorIs(t, err, raft.ErrTooLarge)
	_, err = EncodeAdminRequest(&AdminRequest{Op: OpChangePeers, IfIndex: adminMaxNumber})
	require.ErrorIs(t, err, raft.ErrConfigurationStale)
	b, err := EncodeAdminRequest(&AdminRequest{Op: OpChangePeers, Patience: math.MaxInt64})
	require.NoError(t, err)
	got, err := DecodeAdminRequest(b)
	require.NoError(t, err)
	require.Equal(t, adminMaxPatience, got.Patience)
}

func TestAdminWireRoundTrip(t *testing.T) {
	id := rapid.Map(rapid.StringMatching(`[A-Za-z0-9._-]{1,64}`),
		func(s string) raft.PeerID { return raft.PeerID(s) })
	peer := rapid.Custom(func(t *rapid.T) raft.Peer {
		return raft.Peer{ID: id.Draw(t, "id"), Addr: rapid.String().Draw(t, "addr"),
			Priority: rapid.Int().Draw(t, "priority")}
	})
	peers := rapid.Custom(func(t *rapid.T) []raft.Peer {
		return append([]raft.Peer(nil), rapid.SliceOfN(peer, 0, 5).Draw(t, "peers")...)
	})
	number := rapid.Uint64Max(adminMaxNumber - 1)
	rapid.Check(t, func(t *rapid.T) {
		to := rapid.OneOf(id, rapid.Just(raft.PeerID(""))).Draw(t, "to")
		r := AdminRequest{ID: rapid.Uint64().Draw(t, "id"),
			Op:      AdminOp(rapid.IntRange(1, 4).Draw(t, "op")),
			IfIndex: raft.Index(number.Draw(t, "index")), To: to, Patience: time.Millisecond *
				time.Duration(rapid.Int64Range(0, adminMaxPatience.Milliseconds()).Draw(t, "patience"))}
		for range rapid.IntRange(0, 4).Draw(t, "edits") {
			r.Edits = append(r.Edits, message.Edit{Kind: message.EditKind(rapid.Byte().Draw(t, "kind")),
				Peers: peers.Draw(t, "peers"), Learners: peers.Draw(t, "learners")})
		}
		b, err := EncodeAdminRequest(&r)
		require.NoError(t, err)
		got, err := DecodeAdminRequest(b)
		require.NoError(t, err)
		require.Equal(t, r, got)

		y := AdminReply{To: to,
			Pending: rapid.Bool().Draw(t, "pending"), Known: rapid.Bool().Draw(t, "known"),
			Unknown: rapid.Bool().Draw(t, "unknown")}
		if rapid.Bool().Draw(t, "configuration") {
			y.Configuration = raft.Configuration{Index: raft.Index(number.Draw(t, "index")),
				Voters: []raft.Peer{{ID: id.Draw(t, "voter"), Addr: "a:1"}}, Origin: 1}
		}
		if text := rapid.String().Draw(t, "text"); text != "" {
			y.Err = remoteError{text, []error{rapid.SampledFrom(adminErrors[:]).Draw(t, "is")}}
		}
		b, err = EncodeAdminReply(&y)
		require.NoError(t, err)
		back, err := DecodeAdminReply(b)
		require.NoError(t, err)
		require.Equal(t, y, back)
	})
}

// bodyOf is what is between the head and the checksum.
func bodyOf(t testing.TB, b []byte, err error) []byte {
	require.NoError(t, err)
	return b[adminHeadBytes : len(b)-4]
}

// FuzzDecodeRequest: what decodes is bounded, encodes, and decodes to the same. The checksum is
// made to fit.
func FuzzDecodeRequest(f *testing.F) {
	b, err := EncodeAdminRequest(&changeRequest)
	f.Add(bodyOf(f, b, err))
	b, err = EncodeAdminRequest(&AdminRequest{ID: 1, Op: OpTransfer, To: "x"})
	f.Add(bodyOf(f, b, err))
	for _, body := range hostileBodies(f) {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if len(body) > transport.MaxRequestBytes {
			return
		}
		r, err := DecodeAdminRequest(sealed(adminRequestMagic, body))
		if err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			return
		}
		require.True(t, 0 <= r.Patience && r.Patience <= adminMaxPatience && r.IfIndex < adminMaxNumber)
		require.LessOrEqual(t, countEditsAndPeers(r.Edits), adminMaxNamed)
		b, err := EncodeAdminRequest(&r)
		require.NoError(t, err)
		again, err := DecodeAdminRequest(b)
		require.NoError(t, err)
		require.Equal(t, r, again)
	})
}

// FuzzDecodeReply likewise.
func FuzzDecodeReply(f *testing.F) {
	for _, r := range []AdminReply{{Pending: true}, {To: "b", Known: true}, {Err: raft.ErrBusy},
		{Configuration: raft.Configuration{Index: 5, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}}}}} {
		b, err := EncodeAdminReply(&r)
		f.Add(bodyOf(f, b, err))
	}
	for _, body := range hostileBodies(f) {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if len(body) > adminMaxBytes {
			return
		}
		r, err := DecodeAdminReply(sealed(adminReplyMagic, body))
		if err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			return
		}
		b, err := EncodeAdminReply(&r)
		require.NoError(t, err)
		again, err := DecodeAdminReply(b)
		require.NoError(t, err)
		require.Equal(t, r.Err == nil, again.Err == nil)
		if r.Err != nil {
			require.Equal(t, r.Err.Error(), again.Err.Error())
		}
		r.Err, again.Err = nil, nil
		require.Equal(t, r, again)
	})
}
