package grpcservice

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

type verdict struct {
	code       codes.Code
	changed    string
	retryHelps bool
}

func verdictOf(err error, r *routecalls.Request) verdict {
	f := judge(err, r.Calls())
	return verdict{f.status.Code(), f.changed, f.retryHelps}
}

func TestCodesSayWhetherACommandMayHaveBeenApplied(t *testing.T) {
	repeatWithKey, final := verdict{codes.Unknown, "maybe", true}, verdict{codes.Internal, "maybe", false}
	for _, c := range []struct {
		cause               error
		outcome             raft.Outcome
		alone, afterCommand verdict
	}{
		{raft.ErrStopped, raft.NotAppended, verdict{codes.Unavailable, "no", true}, repeatWithKey},
		{status.Error(codes.NotFound, "of the transport"), raft.NotAppended, verdict{codes.Unavailable, "no", true}, repeatWithKey},
		{raft.ErrBusy, raft.NotAppended, verdict{codes.ResourceExhausted, "no", true}, repeatWithKey},
		{raft.ErrDiskFull, raft.NotAppended, verdict{codes.ResourceExhausted, "no", false}, final},
		{raft.ErrTooLarge, raft.NotAppended, verdict{codes.InvalidArgument, "no", false}, final},
		{raft.ErrVersion, raft.NotAppended, verdict{codes.FailedPrecondition, "no", false}, final},
		{callerr.ErrFinal, raft.NotAppended, verdict{codes.FailedPrecondition, "no", false}, final},
		{raft.ErrKeyExpired, raft.NotAppended, final, final},
		{raft.ErrKeyReused, raft.NotAppended, verdict{codes.AlreadyExists, "maybe", false}, verdict{codes.AlreadyExists, "maybe", false}},
		{raft.ErrLeadershipLost, raft.Unknown, repeatWithKey, repeatWithKey},
		{raft.ErrStopped, raft.Committed, repeatWithKey, repeatWithKey},
		{errors.New("the result is lost"), raft.Committed, final, final},
		{context.DeadlineExceeded, raft.Unknown, verdict{codes.DeadlineExceeded, "maybe", true}, verdict{codes.DeadlineExceeded, "maybe", true}},
	} {
		err := &raft.Error{Op: "apply", Outcome: c.outcome, Err: c.cause}
		var alone, second, unseen routecalls.Request
		require.Equal(t, c.alone, verdictOf(alone.NoteOutcome(err), &alone), err)
		require.NoError(t, second.NoteOutcome(nil))
		require.Equal(t, c.afterCommand, verdictOf(fmt.Errorf("add: %w", second.NoteOutcome(err)), &second), err)
		// The handler has not passed its context to the member.
		require.Equal(t, verdict{verdictOf(err, &unseen).code, "maybe", false}, verdictOf(err, &unseen), err)
	}
}

func TestCodesOfTheProgramsOwnErrors(t *testing.T) {
	var r routecalls.Request
	overflow := errors.New("the counter would overflow")
	r.NoteRefusal(overflow)
	for err, code := range map[error]codes.Code{
		overflow:                                        codes.FailedPrecondition,
		typed.ErrRefused:                                codes.FailedPrecondition,
		status.Error(codes.OutOfRange, "a"):             codes.OutOfRange,
		service.Error(http.StatusNotFound, "b"):         codes.NotFound,
		service.Error(http.StatusBadGateway, "no mail"): codes.Internal,
	} {
		require.Equal(t, verdict{code, "own", false}, verdictOf(err, &r), err)
	}
	require.Equal(t, verdict{codes.Internal, "maybe", false}, verdictOf(errors.New("a bug"), &r))
}
