package remote

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichLabelsAreFollowed(t *testing.T) {
	const secure, plain, local = "https://a/raft", "http://a/raft", "http://localhost:1/raft"
	for _, c := range []struct {
		from, label, member string
		secret              bool
		refusal             string
	}{
		{secure, "https://B:8080/raft", "b:7000", true, ""},
		{plain, "https://[fd00::2]/raft", "[fd00::2]:7000", true, ""},
		{plain, "http://b/raft", "b:7000", false, ""},
		{local, "http://127.0.0.1:2/raft", "localhost:7000", true, ""},
		{"https://localhost:1/raft", "https://127.0.0.1:2/raft", "localhost:7000", true, ""},
		{"https://localhost:1/raft", "http://127.0.0.1:2/raft", "localhost:7000", false, ""},
		{"https://127.0.0.1:1/raft", "http://127.0.0.2:2/raft", "127.0.0.1:7000", true, "plain HTTP"},
		{"https://127.0.0.1:1/raft", "http://127.0.0.1:2/raft", "127.0.0.1:7000", true, "plain HTTP"},
		{plain, "http://b/raft", "b:7000", true, "plain HTTP"},
		{local, "http://b/raft", "b:7000", true, "plain HTTP"},
		{secure, "http://b/raft", "b:7000", false, "plain HTTP"},
		{secure, "https://c/raft", "b:7000", false, "not to the host"},
		{secure, "https://b.c/raft", "b:7000", true, "not to the host"},
		{local, "http://127.0.0.1:2/raft", "b:7000", true, "not to the host"},
		{secure, "https://127.0.0.1/raft", "127.0.0.1:7000", true, "another machine"},
		{secure, "https://b@c/raft", "b:7000", true, "not a URL"},
		{secure, "https://b/other?", "b:7000", true, "not a URL"},
		{secure, "https:///raft", "", true, "not a URL"},
		{secure, "b/raft", "b:7000", true, "not a URL"},
	} {
		if err := mayFollow(c.from, c.label, c.member, c.secret); c.refusal == "" {
			require.NoError(t, err, c)
		} else {
			require.ErrorContains(t, err, c.refusal, c)
		}
	}
}
