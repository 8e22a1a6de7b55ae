package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestReplySaysWhetherTheWriteMayHaveHappened(t *testing.T) {
	failed := func(cause error, o raft.Outcome) error {
		return &raft.Error{Op: "apply", Outcome: o, Err: cause}
	}
	for _, c := range []struct {
		err     error
		status  int
		changed string
	}{
		{fmt.Errorf("job 7: %w", Error(404, "no such job")), 404, ""},
		{failed(raft.ErrNoLeader, raft.NotAppended), 503, "no"},
		{failed(raft.ErrBusy, raft.NotAppended), 503, "no"},
		{failed(context.DeadlineExceeded, raft.NotAppended), 503, "no"},
		{errStarting, 503, "no"},
		{failed(raft.ErrLeadershipLost, raft.Unknown), 504, "maybe"},
		{failed(raft.ErrDiskFull, raft.Unknown), 504, "maybe"},
		{failed(context.DeadlineExceeded, raft.Committed), 504, "yes"},
		{failed(raft.ErrStopped, raft.Committed), 504, "yes"},
		{failed(errors.New("its result is lost"), raft.Committed), 500, "yes"},
		{context.DeadlineExceeded, 504, "maybe"},
		{failed(raft.ErrSessionExpired, raft.Unknown), 409, "maybe"},
		{failed(typed.ErrKeyReused, raft.NotAppended), 422, "maybe"},
		{failed(callerr.ErrArgument, raft.NotAppended), 400, "no"},
		{fmt.Errorf("the body: %w", json.Unmarshal([]byte("{]"), new(int))), 400, "no"},
		{json.Unmarshal([]byte("[]"), new(int)), 400, "no"},
		{json.NewDecoder(strings.NewReader("[")).Decode(new(int)), 400, ""},
		{failed(json.Unmarshal([]byte("{]"), new(int)), raft.Committed), 500, "yes"},
		{failed(raft.ErrTooLarge, raft.NotAppended), 413, "no"},
		{&http.MaxBytesError{Limit: 1}, 413, "no"},
		{failed(raft.ErrVersion, raft.NotAppended), 501, "no"},
		{failed(raft.ErrDiskFull, raft.NotAppended), 507, "no"},
		{failed(cluster.ErrNoGroup, raft.NotAppended), 404, "no"},
		{failed(cluster.ErrNoGroup, raft.Unknown), 504, "maybe"},
		{errors.New("anything"), 500, "maybe"},
	} {
		w := httptest.NewRecorder()
		Reply(w, "unused", c.err)
		var got Failure
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &got))
		require.Equal(t, c.status, w.Code, c.err)
		require.Equal(t, c.changed, got.Changed, c.err)
		want := c.err.Error()
		if w.Code < 500 {
			want = strings.TrimSuffix(want, ", safe to retry") // a retry would fail again
		}
		require.Equal(t, want, got.Error)
		require.Equal(t, c.status == 503, w.Header().Get("Retry-After") != "", c.err)
	}
}

func TestUnencodableResultIsAnError(t *testing.T) {
	for _, result := range []any{math.NaN(), json.RawMessage("{]")} {
		w := httptest.NewRecorder()
		Reply(w, result, nil)
		require.Equal(t, 500, w.Code)
		require.Contains(t, w.Body.String(), `"changed":"maybe"`)
	}
}

func TestErrorAlwaysHasAnErrorStatus(t *testing.T) {
	require.Panics(t, func() { _ = Error(200, "fine") })
}
