package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const runningStatus = `{"id": "n1", "role": "leader", "leader": "n1", "members": [{"id": "n1", "addr": "a:1", "role": "voter"}]}`

// clientOf returns the client and the context of a raftctl command with that timeout, or with the default if it is 0.
func clientOf(t *testing.T, hosts string, timeout time.Duration, network http.RoundTripper) (context.Context, *Client) {
	c, err := New(Options{Addrs: strings.Split(hosts, ","), Transport: &http.Transport{}})
	require.NoError(t, err)
	c.http.Transport, c.deadline = network, time.Now().Add(cmp.Or(timeout, time.Hour))
	ctx, cancel := context.WithDeadline(t.Context(), c.deadline.Add(GraceTime))
	t.Cleanup(cancel)
	return ctx, c
}

// freezing is a network in virtual time. The host "frozen" never answers, and "freezes" answers no
// POST.
type freezing struct{ posted []string }

func (f *freezing) RoundTrip(q *http.Request) (*http.Response, error) {
	if q.Method == http.MethodPost {
		f.posted = append(f.posted, q.Host)
	}
	if q.Host == "frozen" || (q.Host == "freezes" && q.Method == http.MethodPost) {
		silent := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, _ := net.Pipe()
			return near, nil
		}}
		return silent.RoundTrip(q)
	}
	w := httptest.NewRecorder()
	fmt.Fprint(w, runningStatus)
	return w.Result(), nil
}

func TestFrozenMembers(t *testing.T) {
	for _, row := range []struct {
		hosts, posted string
		timeout, took time.Duration
		code          int
	}{
		{hosts: "frozen,up", posted: "up", took: ReadTime},
		{hosts: "frozen,up", posted: "up", timeout: time.Second, took: time.Second / 2},
		{hosts: "frozen", took: AnswerTime, code: ExitFailed},
		{hosts: "frozen,frozen", timeout: time.Second, took: time.Second, code: ExitFailed},
		{hosts: "freezes,up", posted: "freezes", timeout: time.Minute, took: time.Minute + GraceTime,
			code: ExitUnknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			var network freezing
			ctx, c := clientOf(t, row.hosts, row.timeout, &network)
			begin, f := time.Now(), &Failure{}
			if _, err := c.post(ctx, Request{Path: "/transfer"}); err != nil {
				require.ErrorAs(t, err, &f)
			}
			require.Equal(t, row.code, f.Code, "%+v: %v", row, f)
			require.Equal(t, row.took, time.Since(begin), row)
			require.Equal(t, row.posted, strings.Join(network.posted, ","), row)
		})
	}
}

// startingUp is a network in virtual time. The member on the host "starts" runs from runsAt on, the one on "seeks" finds
// no group, the one on "up" runs, and "down" refuses connections.
type startingUp struct{ runsAt time.Time }

func (s startingUp) RoundTrip(q *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	switch {
	case q.Host == "down":
		return nil, errors.New("connection refused")
	case q.Host == "up" || (q.Host == "starts" && !time.Now().Before(s.runsAt)):
		fmt.Fprint(w, runningStatus)
	case q.Method == http.MethodPost:
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"error": "the member does not run yet", "changed": "no"}`)
	default:
		fmt.Fprintf(w, `{"id": "n1", "role": "learner", "starting": true, "seeking": %t}`, q.Host == "seeks")
	}
	return w.Result(), nil
}

func TestRequestWaitsForAStartingMember(t *testing.T) {
	for _, row := range []struct {
		hosts                  string
		startup, timeout, took time.Duration
		refused                bool
	}{
		{hosts: "starts", startup: time.Second, took: time.Second},
		{hosts: "starts,down,seeks", startup: time.Second, took: time.Second},
		{hosts: "starts,up", startup: time.Second},
		{hosts: "seeks,down", refused: true},
		{hosts: "starts", startup: time.Hour, took: AnswerTime - ConfirmPause, refused: true},
		{hosts: "starts", startup: time.Hour, timeout: time.Second, took: time.Second - ConfirmPause, refused: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			ctx, c := clientOf(t, row.hosts, row.timeout, startingUp{runsAt: begin.Add(row.startup)})
			_, err := c.post(ctx, Request{Path: "/transfer"})
			if row.refused {
				require.ErrorContains(t, err, "the member does not run yet", row)
			} else {
				require.NoError(t, err, row)
			}
			require.Equal(t, row.took, time.Since(begin), row)
		})
	}
}
