package sofajraft

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
)

// It needs a process of its own, because net/http reads the environment only once.
func TestLinksIgnoreTheProxyAndSayWhyTheyFail(t *testing.T) {
	if os.Getenv("JRAFT_TEST_BEHIND_PROXY") == "" {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			t.Errorf("the proxy got %s %s", r.Method, r.Host)
			w.WriteHeader(http.StatusForbidden)
		}))
		defer proxy.Close()
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "JRAFT_TEST_BEHIND_PROXY=1", "HTTPS_PROXY="+proxy.URL,
			"NO_PROXY=", "no_proxy=")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("no name server")
		}}
	var log strings.Builder
	l := &link{addr: "member.test:7000", life: t.Context(),
		logger: slog.New(slog.NewTextHandler(&log, nil))}
	defer l.reset(nil)
	for range 2 {
		x := &exchange{ctx: t.Context(), method: wire.Ping, done: func() {},
			returned: func(answer wire.Message) { require.Nil(t, answer) }}
		l.finish(x, l.begin(x))
	}
	require.Equal(t, 1, strings.Count(log.String(), "no name server"), log.String())

	// The link of a snapshot has no logger: its caller gets the cause.
	from := &link{addr: l.addr}
	defer from.reset(nil)
	_, err := from.ask(t.Context(), wire.Ping, &wire.PingRequest{})
	require.ErrorContains(t, err, "no name server")
}
