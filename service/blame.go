package service

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file decides whose failure a response reports, where the error alone does not tell.

// docs/internals/FORMAT.md describes these headers.
const (
	// routeHeader marks a failure of the program's own, so that package client can tell it from a gateway's or the group's.
	routeHeader = "Raft-Route"
	// appliedHeader marks a redirect to the result of a write, so that package client can tell it from a gateway's.
	// It also marks a failure that may have changed the state, because a body from [Status] may wrongly deny that.
	appliedHeader = "Raft-Applied"
)

// markRoute adds those headers to a response that one of the program's routes writes.
func (r *response) markRoute(status int) {
	switch {
	case status >= http.StatusBadRequest:
		if !r.passesOnGroupFailure() {
			r.Header().Set(routeHeader, "true")
		}
		calls := r.route.Calls()
		isUnseen := status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout && isWrite(r.request) && !calls.HasFailed
		if isUnseen || calls.MayHaveChangedBeside(calls.Own) {
			r.Header().Set(appliedHeader, "maybe")
		}
		// The route may have dropped the request's context. Its commands then have no key, and a retry would apply them again.
		if isUnseen && !calls.MayHaveChanged() && !calls.ExpectsRetries() {
			r.Header().Set(finalHeader, "true")
		}
	case status >= http.StatusMultipleChoices && r.route.Calls().Applied:
		r.Header().Set(appliedHeader, "true")
	}
}

// isOfUnseenCall reports whether a write has failed in a call that lacks the request's context. Its route may have sent any
// number of commands in the same way.
func (r *response) isOfUnseenCall(err error) bool {
	return r.request != nil && isWrite(r.request) && errors.As(err, new(*raft.Error)) && !r.route.Calls().HasFailed
}

// passesOnGroupFailure reports whether the route's last call has failed in a way that a retry can safely mend.
func (r *response) passesOnGroupFailure() bool {
	calls := r.route.Calls()
	if calls.Failure == nil {
		return false
	}
	status, changed, _ := classify(calls.Failure)
	return changed != "" && (status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout)
}

// classify is like the function classify, but also uses what the server knows of the request.
func (r *response) classify(err error) (status int, changed, next string) {
	status, changed, next = classify(err)
	if errors.As(err, new(*raft.Error)) || errors.As(err, new(*statusError)) {
		return status, changed, next
	}
	parse, isTime := errors.AsType[*time.ParseError](err)
	if isTime && status == http.StatusBadRequest && changed == "" && !r.mayHaveSent(parse.Value) {
		status, changed, next = http.StatusInternalServerError, "maybe", ""
	}
	// node.Query can't wrap the error of its function, because callers compare that error with ==.
	if status == http.StatusInternalServerError && errors.Is(err, r.route.Calls().Own) && !isLocalFault(err) {
		return http.StatusConflict, "", ""
	}
	return status, changed, next
}

// isLocalFault reports whether err is a failure of this member's machine, which monitoring must see as a server's error.
func isLocalFault(err error) bool {
	return errors.As(err, new(syscall.Errno)) || errors.As(err, new(*fs.PathError)) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, raft.ErrDiskFull) || errors.Is(err, raft.ErrCorrupt)
}

// mayHaveSent reports whether a text may stem from the request, and not from a source such as another service.
func (r *response) mayHaveSent(text string) bool {
	if r.request == nil {
		return true
	}
	parts := []string{r.request.URL.EscapedPath(), r.request.URL.RawQuery}
	if r.request.ContentLength != 0 {
		body, whole := r.body.text()
		if !whole || strings.Contains(body, `\`) || r.request.Header.Get("Content-Encoding") != "" {
			return true
		}
		parts = append(parts, body)
	}
	for _, values := range r.request.Header {
		parts = append(parts, values...)
	}
	// A route may complete a date with a time of day before it parses it.
	if end := strings.IndexAny(text, "T "); end > 0 {
		text = text[:end]
	}
	for _, part := range parts {
		unescaped, _ := url.QueryUnescape(part)
		if strings.Contains(part, text) || strings.Contains(unescaped, text) {
			return true
		}
	}
	return false
}
