package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	defaultTimeout = time.Hour
	// graceTime is how long raftctl waits beyond --timeout. The member aborts the request at the timeout, and the extra
	// time lets raftctl receive its response, which says whether anything was changed.
	graceTime = time.Second
)

// request describes a POST request to the admin API.
type request struct {
	path       string
	parameters url.Values
	header     http.Header
	// upload returns a new body for each member that is tried, and its size or -1. If upload is nil, the parameters are
	// sent as the body.
	upload   func(context.Context) (io.ReadCloser, int64, error)
	harmless bool // the request changes nothing, so a lost response does not matter
	host     bool // the request is for a whole Host, not for a group
	// before, if set, may veto the request, given the status of the member that is about to receive it.
	before func(*status) error
}

// unconfirmed returns the error for a request that a member may or may not have carried out.
func (r *request) unconfirmed(err error) error {
	if r.harmless {
		return failed(err, "repeat the command")
	}
	next := "look at raftctl members; repeating the command does no harm"
	if r.upload != nil {
		next = "keep the writers stopped, and repeat the command"
	}
	return &failure{Text: err.Error(), Changed: "maybe", Next: next, code: exitUnknown}
}

// call posts a request, decodes the JSON response, and validates it with the callback. Status 200 alone could come from
// an unrelated server.
func call[T any](
	ctx context.Context, c *client, r request, confirms func(T) bool,
) (answer T, raw json.RawMessage, err error) {
	body, err := c.post(ctx, r)
	if err != nil {
		return answer, nil, err
	}
	defer body.Close()
	if raw, err = readJSON(body, &answer); err != nil {
		err = r.unconfirmed(fmt.Errorf("the answer is incomplete, or is not from a member: %w", err))
	} else if !confirms(answer) {
		err = r.unconfirmed(fmt.Errorf("the answer does not confirm the request: %.200s", raw))
	}
	return answer, raw, err
}

// limit returns a context that expires shortly after --timeout.
func (c *client) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := cmp.Or(c.timeout, defaultTimeout)
	c.deadline = time.Now().Add(timeout)
	return context.WithDeadlineCause(ctx, c.deadline.Add(graceTime),
		fmt.Errorf("the --timeout of %v has passed", timeout))
}

// post sends the request to the first member that carries it out. It goes on to the next address
// only if nothing was changed. The caller closes the body of the response.
//
// A member that is starting gets as much time as an election, because operators and scripts send a command right after
// they have started it.
func (c *client) post(ctx context.Context, r request) (io.ReadCloser, error) {
	for end := time.Now().Add(min(answerTime, time.Until(c.deadline))); ; {
		body, err := c.postOnce(ctx, r)
		f, refused := errors.AsType[*failure](err)
		if !refused || !f.starting || time.Until(end) <= confirmPause || !sleep(ctx, confirmPause) {
			return body, err
		}
	}
}

func (c *client) postOnce(ctx context.Context, r request) (io.ReadCloser, error) {
	body, err := c.postToNamed(ctx, r)
	if f, ok := errors.AsType[*failure](err); ok && f.local && f.Changed == "no" && !r.host {
		// Try the members that the user did not list. The given address may be a learner, which rejects changes but
		// knows the voters.
		if others := c.others(ctx); len(others.addrs) > 0 {
			return others.postToNamed(ctx, r)
		}
	}
	return body, err
}

func (c *client) postToNamed(ctx context.Context, r request) (io.ReadCloser, error) {
	var refused *failure
	var silent error
	starting := false
	for i, addr := range c.addrs {
		s, err := c.probe(ctx, addr, len(c.addrs)-i)
		switch {
		case errors.Is(err, errHost):
			if !r.host {
				return nil, err
			}
		case isAbsent(err):
			continue
		case err != nil:
			silent = errors.Join(silent, err)
			continue
		}
		if s != nil && r.before != nil {
			if err := r.before(s); err != nil {
				return nil, err
			}
		}
		response, connected, err := c.send(ctx, addr, r)
		if err != nil && connected {
			return nil, r.unconfirmed(err)
		}
		if err != nil {
			silent = errors.Join(silent, err)
			continue
		}
		f := refusalOf(addr, response)
		if f == nil {
			return response.Body, nil
		}
		if r.harmless {
			f.Changed, f.code = "no", exitFailed
		}
		if f.Changed != "no" || !f.local {
			return nil, f
		}
		// Prefer an error from an address that returned a Raft status. Other errors may come from a proxy.
		if refused == nil || s != nil {
			refused = f
		}
		starting = starting || isStarting(s, f)
	}
	if refused != nil {
		refused.starting = starting
		return nil, refused
	}
	return nil, c.unanswered(silent)
}

// probe fetches the status at addr, to avoid sending a request to a frozen process. Such a request might still run
// later, so it could not be retried elsewhere. The argument left counts the untried addresses.
//
// Only a timeout, a failed lookup, or a missing or wrong --group, is an error. Other failures return nil, nil.
func (c *client) probe(ctx context.Context, addr string, left int) (*status, error) {
	wait := readTime
	if left == 1 {
		wait = answerTime
	}
	wait = min(wait, max(time.Until(c.deadline), 0)/time.Duration(left))
	ctx, cancel := withPatience(ctx, wait)
	defer cancel()
	s, err := c.status(ctx, addr)
	frozen := err != nil && (ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded))
	if frozen || errors.As(err, new(*net.DNSError)) || isAbsent(err) || errors.Is(err, errHost) {
		return nil, err
	}
	return s, nil
}

// send posts a request to one address. If connected is false, nothing was sent.
func (c *client) send(
	ctx context.Context, addr string, r request,
) (_ *http.Response, connected bool, _ error) {
	left := max(time.Until(c.deadline).Round(time.Millisecond), time.Millisecond)
	form := url.Values{"timeout": {left.String()}}
	maps.Copy(form, r.parameters)
	var got atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { got.Store(true) }}
	q, err := c.newRequest(httptrace.WithClientTrace(ctx, trace), http.MethodPost, addr, r.path,
		strings.NewReader(form.Encode()))
	if err != nil {
		return nil, false, err
	}
	maps.Copy(q.Header, r.header)
	q.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if r.upload != nil {
		if q.Body, q.ContentLength, err = r.upload(ctx); err != nil {
			return nil, false, err
		}
		maps.Copy(form, q.URL.Query())
		q.URL.RawQuery, q.GetBody = form.Encode(), nil
		q.Header.Set("Content-Type", "application/octet-stream")
		// Let the member reject the request before the backup is uploaded.
		q.Header.Set("Expect", "100-continue")
	}
	response, err := c.http.Do(q)
	return response, got.Load(), err
}
