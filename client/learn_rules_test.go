package client

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestALearnedURLIsAsSafeAsTheGivenOnes(t *testing.T) {
	// The list comes from the first of the given URLs.
	for _, c := range []struct {
		given, listed string
		learned       bool
	}{
		{"https://a", "https://b:8080", true},
		{"http://a", "http://b", true},
		{"http://a", "https://b", true},
		{"http://localhost:1", "http://127.0.0.1:2", true},
		{"https://a", "http://b", false},
		{"https://a http://c", "http://b", false},
		{"http://c https://a", "https://b", false},
		{"http://127.0.0.1", "http://b", false},
		{"https://localhost", "http://localhost:2", false},
		{"http://a", "http://[::1]", false},
		{"http://a", "http://0.0.0.0", false},
		{"https://a", "https://LOCALHOST.", false},
		{"https://a", "https://ann:secret@b", false},
		{"https://a", "https://b/path", false},
		{"https://a", "https://A:443", false},
	} {
		m, err := newMembers(strings.Fields(c.given))
		require.NoError(t, err)
		assert.Equal(t, c.learned, len(m.learn(m.given[0].url, c.listed)) > len(m.given), "%+v", c)
	}
}

func TestALearnedMemberNeedsACertificateForItsName(t *testing.T) {
	other := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("a request has reached a server whose certificate lacks its name")
	}))
	other.Config.ErrorLog = log.New(io.Discard, "", 0)
	other.StartTLS()
	defer other.Close()
	transport := New(other.URL)
	transport.TLSClientConfig = other.Client().Transport.(*http.Transport).TLSClientConfig
	defer transport.CloseIdleConnections()
	all := transport.members.learn(transport.members.given[0].url, strings.Replace(other.URL, "127.0.0.1", "localhost", 1))
	require.Len(t, all, 2)

	r, err := http.NewRequestWithContext(t.Context(), "GET", other.URL, nil)
	require.NoError(t, err)
	require.ErrorAs(t, newCall(transport, r).attempt(all[1]).err, new(*tls.CertificateVerificationError))
}

func FuzzMemberList(f *testing.F) {
	f.Add("https://b:1, https://[::1],http://c,,https://a")
	f.Fuzz(func(t *testing.T, list string) {
		m, err := newMembers([]string{"https://a"})
		require.NoError(t, err)
		all := m.learn(m.given[0].url, list)
		require.LessOrEqual(t, len(all), 1+maxLearned)
		require.Same(t, m.given[0], all[0])
		for _, member := range all {
			require.Equal(t, "https", member.url.Scheme)
			require.Same(t, member, m.find(member.url))
		}
	})
}
