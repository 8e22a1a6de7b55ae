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
		user, err := signUp.Do(ctx, n, r.Msg.Value, service.Key(&http.Request{Header: r.Header()}, ""))
		return connect.NewResponse(wrapperspb.Int64(user.ID)), err
	}, statuses))
	mux.Handle(findProcedure, connect.NewUnaryHandler(findProcedure, func(ctx context.Context, r *nameRequest) (*idResponse, error) {
		user, err := find.Do(ctx, n, r.Msg.Value)
		return connect.NewResponse(wrapperspb.Int64(user.ID)), err
	}, statuses))
}

// codes has the nearest code for each status of service.Status.
var codes = map[int]connect.Code{
	http.StatusBadRequest:            connect.CodeInvalidArgument,
	http.StatusNotFound:              connect.CodeNotFound,
	http.StatusConflict:              connect.CodeAborted,
	http.StatusRequestEntityTooLarge: connect.CodeResourceExhausted,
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
		failure := connect.NewError(cmp.Or(codes[status], connect.CodeUnknown), errors.New(body.Error))
		maps.Copy(failure.Meta(), header)
		return nil, failure
	}
}
