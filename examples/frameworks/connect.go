package main

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

// A real service generates its procedures and messages from a .proto file, and passes the same interceptor.
const (
	signUpProcedure = "/users.v1.Users/SignUp"
	findProcedure   = "/users.v1.Users/Find"
)

type (
	nameRequest = connect.Request[wrapperspb.StringValue]
	idResponse  = connect.Response[wrapperspb.Int64Value]
)

func connectRoutes(n *node.Node, mux *http.ServeMux) {
	statuses := connect.WithInterceptors(connect.UnaryInterceptorFunc(keepStatus))
	mux.Handle(signUpProcedure, connect.NewUnaryHandler(signUpProcedure, func(ctx context.Context, r *nameRequest) (*idResponse, error) {
		user, err := signUp.Do(ctx, n, r.Msg.Value)
		return connect.NewResponse(wrapperspb.Int64(user.ID)), err
	}, statuses))
	mux.Handle(findProcedure, connect.NewUnaryHandler(findProcedure, func(ctx context.Context, r *nameRequest) (*idResponse, error) {
		user, err := find.Do(ctx, n, r.Msg.Value)
		return connect.NewResponse(wrapperspb.Int64(user.ID)), err
	}, statuses))
}

// codes has the nearest code for each status of service.Status. Connect has fewer statuses, and sends 410, 412, 413 and 422
// as 400. CodeResourceExhausted would become 429, which asks for a retry.
var codes = map[int]connect.Code{
	http.StatusBadRequest:            connect.CodeInvalidArgument,
	http.StatusUnauthorized:          connect.CodeUnauthenticated,
	http.StatusForbidden:             connect.CodePermissionDenied,
	http.StatusNotFound:              connect.CodeNotFound,
	http.StatusConflict:              connect.CodeAborted,
	http.StatusGone:                  connect.CodeOutOfRange,
	http.StatusPreconditionFailed:    connect.CodeFailedPrecondition,
	http.StatusRequestEntityTooLarge: connect.CodeInvalidArgument,
	http.StatusUnprocessableEntity:   connect.CodeFailedPrecondition,
	http.StatusTooManyRequests:       connect.CodeResourceExhausted,
	http.StatusInternalServerError:   connect.CodeInternal,
	http.StatusNotImplemented:        connect.CodeUnimplemented,
	http.StatusServiceUnavailable:    connect.CodeUnavailable,
	http.StatusGatewayTimeout:        connect.CodeDeadlineExceeded,
	http.StatusInsufficientStorage:   connect.CodeResourceExhausted,
}

// keepStatus gives the error of a command or a query its code and its headers.
func keepStatus(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		response, err := next(ctx, r)
		if err == nil || errors.As(err, new(*connect.Error)) {
			return response, err
		}
		status, header, body := service.Status(err)
		if body.Next != "" {
			body.Error += "; " + body.Next
		}
		// A status without a code of its own gets that of its class, 400 or 500.
		failure := connect.NewError(cmp.Or(codes[status], codes[status/100*100]), errors.New(body.Error))
		maps.Copy(failure.Meta(), header)
		return nil, failure
	}
}
