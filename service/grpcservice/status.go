package grpcservice

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
)

// lastingCodes translates the HTTP statuses of the failures that an immediate retry would meet again.
var lastingCodes = map[int]codes.Code{
	http.StatusBadRequest:            codes.InvalidArgument,
	http.StatusUnauthorized:          codes.Unauthenticated,
	http.StatusForbidden:             codes.PermissionDenied,
	http.StatusNotFound:              codes.NotFound,
	http.StatusGone:                  codes.OutOfRange,
	http.StatusRequestEntityTooLarge: codes.InvalidArgument,
	http.StatusTooManyRequests:       codes.ResourceExhausted,
	http.StatusInsufficientStorage:   codes.ResourceExhausted,
}

// These texts replace those of the member's errors, whose advice is for package service.
const (
	keyReusedText = "the call's key was used for another method, caller or command, which has run. Give each request a key of its own. " +
		"If this is a retry, read the state instead, and let the handler send the same commands in each attempt, or see grpcservice.ByRequest"
	keyExpiredText = "the call's key has expired, and an earlier attempt may have run, so read the state. " +
		"If the handler runs for over a minute, set the metadata " + grpcwire.OwnKey
)

// failure is the answer to a call that has failed.
type failure struct {
	status *status.Status
	// changed is a value of the trailer grpcwire.Changed.
	changed string
	// retryHelps is true if another attempt may succeed after retryAfter. It does not say whether that is safe.
	retryHelps bool
	retryAfter time.Duration
}

// judge converts the error of a handler that has made the given calls. Package service decides what the error means.
func judge(err error, calls routecalls.Summary) failure {
	_, isRaft := errors.AsType[*raft.Error](err)
	// A transport's status inside the member's error is not the handler's own.
	if own, ok := status.FromError(err); ok && !isRaft {
		return failure{status: own, changed: grpcwire.Own}
	}
	httpStatus, _, body := service.Status(err)
	code := cmp.Or(lastingCodes[httpStatus], codes.FailedPrecondition)
	if body.Changed == "" && httpStatus >= http.StatusInternalServerError {
		code = codes.Internal
	}
	if body.Changed == "" || (!isRaft && errors.Is(err, calls.Own)) {
		return failure{status: status.New(code, body.Error), changed: grpcwire.Own}
	}

	// The commands of a call without the handler's context have no key, and are missing from calls.
	isUnseen := isRaft && !calls.HasFailed
	isUnapplied := raft.OutcomeOf(err) == raft.NotAppended && !calls.MayHaveChanged() && !isUnseen
	f, text := failure{changed: grpcwire.Maybe}, err.Error()
	f.retryHelps = (httpStatus == http.StatusServiceUnavailable || httpStatus == http.StatusGatewayTimeout) && !isUnseen
	if delayed, ok := errors.AsType[callerr.Delayed](err); ok {
		f.retryAfter = delayed.Wait
	}
	if !isUnapplied || !f.retryHelps {
		text = strings.Replace(text, raft.NotAppended.String(), "not appended", 1) // that text calls a retry safe
	}
	switch {
	case errors.Is(err, raft.ErrKeyReused):
		code, text = codes.AlreadyExists, keyReusedText
	case errors.Is(err, raft.ErrKeyExpired):
		code, text = codes.Internal, keyExpiredText
	case httpStatus == http.StatusUnprocessableEntity:
		code = codes.Internal
	case isUnseen:
		code, text = codes.Internal, text+"; don't repeat the call: read the state, and let the handler pass its context to the member"
	case isUnapplied && f.retryHelps && errors.Is(err, raft.ErrBusy):
		code, f.changed = codes.ResourceExhausted, grpcwire.No
	case isUnapplied && f.retryHelps:
		code, f.changed = codes.Unavailable, grpcwire.No
	case isUnapplied:
		f.changed = grpcwire.No
	case f.retryHelps:
		code = status.FromContextError(err).Code() // Unknown, unless a context has ended
	default:
		code = codes.Internal
	}
	f.status = status.New(code, text)
	return f
}

// send sets the call's trailers, and returns the error for gRPC.
func (f failure) send(ctx context.Context) error {
	trailer := metadata.Pairs(grpcwire.Changed, f.changed)
	if f.retryHelps {
		trailer.Set(grpcwire.RetryAfter, strconv.FormatInt(f.retryAfter.Milliseconds(), 10))
	}
	_ = grpc.SetTrailer(ctx, trailer) // an error means that the client has gone
	if f.changed != grpcwire.Own && metadata.ValueFromIncomingContext(ctx, grpcwire.GeneratedKey) != nil {
		// Package grpcclient knows what has come of the earlier attempts, and says so itself.
		return status.Error(f.status.Code(), strings.ReplaceAll(f.status.Message(), "; "+callerr.ErrKeyUnchecked.Error(), ""))
	}
	return f.status.Err()
}
