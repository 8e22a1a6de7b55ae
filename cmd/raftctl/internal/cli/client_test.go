package cli

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/remote"
)

func TestAPasswordCrossesTheNetworkInPlainTextOnlyIfAsked(t *testing.T) {
	t.Setenv(remote.HeaderVariable, "")
	t.Setenv(remote.CAVariable, "")
	const header = "Authorization: Bearer horse"
	for _, test := range []struct{ addr, header, want string }{
		{"n1:8080/raft", "", "http://n1:8080/raft"},
		{"localhost:8080/raft", header, "http://localhost:8080/raft"},
		{"ann:horse@[::1]:8080/raft", "", "http://[::1]:8080/raft"},
		{"http://n1:8080/raft", header, "http://n1:8080/raft"},
		{"https://ann:horse@n1:8080/raft", "", "https://n1:8080/raft"},
	} {
		c, err := (&ClientFlags{addrs: []string{test.addr}, header: test.header}).Client()
		require.NoError(t, err)
		require.Equal(t, []string{test.want}, c.Addrs())
	}
	for _, c := range []*ClientFlags{
		{addrs: []string{"n1:8080/raft"}, header: header},
		{addrs: []string{"https://n2:8080/raft,n1:8080/raft"}, header: header},
		{addrs: []string{"ann:horse@n1:8080/raft"}},
	} {
		var failure *Failure
		_, err := c.Client()
		require.ErrorAs(t, err, &failure)
		require.Regexp(t, "https://n1:8080/raft .* http://n1:8080/raft ", failure.Next)
		require.NotContains(t, failure.Text+failure.Next, "horse")
	}
	withCA := &ClientFlags{addrs: []string{"localhost:8080/raft"}, header: header, ca: "ca.crt"}
	_, err := withCA.Client()
	require.ErrorContains(t, err, "has no scheme")
}

func TestVariablesMayHaveQuotesAndACarriageReturn(t *testing.T) {
	for _, form := range []string{`"%s"`, "'%s'\r", "%s\r"} {
		t.Setenv(remote.AddrVariable, fmt.Sprintf(form, "https://n1/raft,https://n2/raft"))
		t.Setenv(remote.HeaderVariable, fmt.Sprintf(form, "Authorization: Bearer horse"))
		t.Setenv(remote.CAVariable, fmt.Sprintf(form, ""))
		c, err := new(ClientFlags).Client()
		require.NoError(t, err)
		require.Equal(t, []string{"https://n1/raft", "https://n2/raft"}, c.Addrs())
		var sent headerRecorder
		_, _ = c.WithTransport(func(http.RoundTripper) http.RoundTripper { return &sent }).Get(t.Context(), "https://n1/raft", "/status")
		require.Equal(t, "Bearer horse", sent.Get("Authorization"))
	}
}

// headerRecorder keeps the header of a request, and sends nothing.
type headerRecorder struct{ http.Header }

func (h *headerRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h.Header = r.Header
	return nil, errors.New("not sent")
}
