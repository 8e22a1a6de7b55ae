package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"
)

// Admin returns the admin handler of the machine that a URL names as its host, or nil if that machine is down.
type Admin func(host string) http.Handler

// RoundTrip passes a request for http://ID/ to the admin handler of that machine, without a socket.
func (a Admin) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(LinkDelay)
	handler := a(r.URL.Host)
	if handler == nil {
		return nil, errors.New("connection refused")
	}
	served := r.Clone(r.Context())
	if served.Body == nil {
		served.Body = http.NoBody
	}
	answer := make(chan *http.Response, 1)
	go func() { answer <- serve(handler, served) }()
	select {
	case response := <-answer:
		if response == nil {
			return nil, errors.New("the connection broke")
		}
		return response, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// serve returns nil if the handler aborts its response.
func serve(h http.Handler, r *http.Request) *http.Response {
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
	}()
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, r)
	return recorder.Result()
}

// ErrNotFound marks a response with the status 404.
var ErrNotFound = errors.New("not found")

// Request returns the body of the response, or an error unless its status is 200.
func (a Admin) Request(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := a.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(response.Body)
	switch response.StatusCode {
	case http.StatusOK:
		return text, err
	case http.StatusNotFound:
		return nil, fmt.Errorf("%w: %s", ErrNotFound, text)
	}
	return nil, fmt.Errorf("%s: %s", response.Status, strings.Join(strings.Fields(string(text)), " "))
}
