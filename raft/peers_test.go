package raft_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestParsePeersToleratesWhitespaceAndComments(t *testing.T) {
	for _, list := range []string{
		"n1=a:1,n2=b:2,", " n1 = a:1 ,\tn2= b:2 , ", "n1=a:1,n2=b:2\r\n", "\ufeffn1=a:1,n2=b:2",
		"n1=a:1\nn2=b:2\n", "\r\nn1=a:1,\r\n\r\n  n2=b:2,\r\n", "n1=a:1,\u00a0n2=b:2",
		"\ufeff# voters\r\nn1=a:1, # rack 1, zone=a\r\n  #n3=c:3\r\nn2=b:2\t#\r\n",
	} {
		peers, err := raft.ParsePeers(list)
		require.NoError(t, err, "%q", list)
		require.Equal(t, []raft.Peer{{ID: "n1", Addr: "a:1"}, {ID: "n2", Addr: "b:2"}}, peers)
	}
}

func TestMistypedAddresses(t *testing.T) {
	for cause, addrs := range map[string][]string{
		"1 to 65535":   {"a:70000", "a:65536", "a:0", "[fd00::1]:00", "a:-1", "a:7OOO", "a:7000/"},
		"not expanded": {"a:$PORT", "$(HOST):7000", "a:${PORT}", "a:%PORT%", "{{.Host}}:1"},
		"unprintable":  {"a\u200b:7000", "a:1\x1bc", "a\xff:1"},
		"not a URL":    {"http://a", "https://a/raft"},
		"it contains":  {"a: 7000", "a:7000;", "a:7000#first", `"a:7000"`, "=a:7000", "<host>:1"},
	} {
		for _, addr := range addrs {
			_, err := raft.ParsePeers("n1=" + addr)
			require.ErrorContains(t, err, cause, "%q", addr)
			stored := raft.Configuration{Voters: []raft.Peer{{ID: "n1", Addr: addr}}}
			require.NoError(t, stored.Validate(), "a stored configuration still loads")
		}
	}
}

func TestMistypedLists(t *testing.T) {
	for list, cause := range map[string]string{
		"n1=a:1,n2=a:1":  "n1 and n2 have the same address",
		"n1=a:1 n2=b:1":  "separate peers with commas",
		"n1=a:1;n2=b:1":  "separate peers with commas",
		"n1=a:1,,n3=c:1": `"" is not`,
		",":              `"" is not`,
	} {
		_, err := raft.ParsePeers(list)
		require.ErrorContains(t, err, cause, list)
	}
}

func TestUnusualAddresses(t *testing.T) {
	for _, addr := range []string{
		"a:65535", "my_host.:1", "[fe80::1%eth0]:1", "a:https", "http:80", "unix:/run/my app#1.sock",
		"unix:///run/a.sock", "unix:@raft", "/run/a.sock:0", "pipe:n1", "mem://n1", "me@jump/a:22",
		"localhost:0", "127.0.0.1:0", "[::1]:0", "0.0.0.0:0", "3:70000", "a:8080/raft",
	} {
		peers, err := raft.ParsePeers("n1=" + addr)
		require.NoError(t, err)
		require.Equal(t, addr, peers[0].Addr)
	}
}

// What is accepted gives the same peers when it is written cleanly.
func FuzzParsePeers(f *testing.F) {
	f.Add("\ufeffn1 = a:1,\r\nn2=[::1]:2, n3=unix:/a b,")
	f.Fuzz(func(t *testing.T, list string) {
		peers, _ := raft.ParsePeers(list)
		var clean []string
		for _, p := range peers {
			clean = append(clean, string(p.ID)+"="+p.Addr)
		}
		again, err := raft.ParsePeers(strings.Join(clean, ","))
		require.NoError(t, err)
		require.Equal(t, peers, again)
	})
}
