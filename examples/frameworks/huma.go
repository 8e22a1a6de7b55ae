package main

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

// readme:begin

func humaRoutes(n *node.Node, mux *http.ServeMux) {
	huma.NewError = newProblem
	api := humago.New(mux, huma.DefaultConfig("Users", "1.0"))
	huma.Post(api, "/users", func(ctx context.Context, in *signUpInput) (*output[User], error) {
		return humaReply(signUp.Do(ctx, n, in.Body.Name))
	})
	huma.Get(api, "/users/{name}", func(ctx context.Context, in *findInput) (*output[User], error) {
		return humaReply(find.Do(ctx, n, in.Name))
	})
}

func humaReply[T any](value T, err error) (*output[T], error) {
	if err != nil {
		status, header, body := service.Status(err)
		return nil, huma.ErrorWithHeaders(&problem{body, status}, header)
	}
	return &output[T]{value}, nil
}

// readme:end

type signUpInput struct {
	Body struct {
		Name string `json:"name" minLength:"1" maxLength:"64"`
	}
}

type findInput struct {
	Name string `path:"name"`
}

type output[T any] struct{ Body T }

// problem is the body of every failure.
type problem struct {
	service.Failure
	status int
}

// Error implements error.
func (p *problem) Error() string { return p.Failure.Error }

// GetStatus implements huma.StatusError.
func (p *problem) GetStatus() int { return p.status }

// newProblem gives huma's own errors the same body, which the OpenAPI page then describes.
func newProblem(status int, text string, causes ...error) huma.StatusError {
	p := &problem{service.Failure{Error: errors.Join(errors.New(text), errors.Join(causes...)).Error()}, status}
	// To huma, 422 is an invalid request. To the clients of this library, it is a reused idempotency key.
	if status == http.StatusBadRequest || status == http.StatusUnprocessableEntity {
		p.status, p.Next = http.StatusBadRequest, "correct the request; this attempt has changed nothing"
	}
	return p
}
