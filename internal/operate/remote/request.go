package remote

import (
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
	// GraceTime is how long raftctl waits beyond --timeout. The member aborts the request at the timeout, and the extra
	// time lets raftctl receive its response, which says whether anything was changed.
	GraceTime = time.Second
)

// Request describes a POST request to the admin API.
type Request struct {
	Path       string
	Parameters url.Values
	Header     http.Header
	// Upload returns a new body for each member that is tried, and its size or -1. If upload is nil, the parameters are
	// sent as the body.
	Upload   func(context.Context) (io.ReadCloser, int64, error)
	Harmless bool // the request changes nothing, so a lost response does not matter
	Host     bool // the request is for a whole Host, not for a group
	// before, if set, may veto the request, given the status of the member that is about to receive it.
	Before func(*Status) error
}

// Unconfirmed returns the error for a request that a member may or may not have carried out.
func (r *Request) Unconfirmed(err error) error {
	if r.Harmless {
		return Failed(err, "repeat the command")
	}
	next := "look at raftctl members; repeating the command does no harm"
	if r.Upload != nil {
		next = "keep the writers stopped, and repeat the command"
	}
	return &Failure{Text: err.Error(), Changed: "maybe", Next: next, Code: ExitUnknown, Cause: err}
}

// lost returns the failure of a request whose connection has broken before the answer came.
func (r *Request) lost(err error) *Failure {
	f := InContext(r.Unconfirmed(err))
	f.Soon = true
	return f
}

// Call posts a request, decodes the JSON response, and validates it with the callback. Status 200 alone could come from
// an unrelated server.
func Call[T any](
	ctx context.Context, c *Client, r Request, confirms func(T) bool,
) (answer T, raw json.RawMessage, err error) {
	body, err := c.post(ctx, r)
	if err != nil {
		return answer, nil, err
	}
	defer body.Close()
	if raw, err = readJSON(body, &answer); err != nil {
		err = r.Unconfirmed(fmt.Errorf("the answer is incomplete, or is not from a member: %w", err))
	} else if !confirms(answer) {
		err = r.Unconfirmed(fmt.Errorf("the answer does not confirm the request: %.200s", raw))
	}
	return answer, raw, err
}

// post sends the request to the first member that carries it out. It goes on to the next address
// only if nothing was changed. The caller closes the body of the response.
//
// A member that is starting gets as much time as an election, because operators and scripts send a command right after
// they have started it.
func (c *Client) post(ctx context.Context, r Request) (io.ReadCloser, error) {
	for end := time.Now().Add(min(AnswerTime, time.Until(c.deadline))); ; {
		body, err := c.postOnce(ctx, r)
		f, refused := errors.AsType[*Failure](err)
		if !refused || !f.Starting || time.Until(end) <= ConfirmPause || !Sleep(ctx, ConfirmPause) {
			return body, err
		}
	}
}

func (c *Client) postOnce(ctx context.Context, r Request) (io.ReadCloser, error) {
	body, err := c.PostToNamed(ctx, r)
	if f, ok := errors.AsType[*Failure](err); ok && f.Local && f.Changed == "no" && !r.Host && c.memory == nil {
		// Try the members that the user did not list. The given address may be a learner, which rejects changes but
		// knows the voters. A client that follows its group has chosen among all members already.
		if others := c.Others(ctx); len(others.addrs) > 0 {
			return others.PostToNamed(ctx, r)
		}
	}
	return body, err
}

// PostToNamed posts the request to the client's addresses in turn. Unlike [Call], it looks for no other members.
func (c *Client) PostToNamed(ctx context.Context, r Request) (io.ReadCloser, error) {
	var refused *Failure
	var silent error
	starting, soon := false, false
	for i, addr := range c.addrs {
		s, err := c.Probe(ctx, addr, len(c.addrs)-i)
		switch {
		case errors.Is(err, ErrHost):
			if !r.Host {
				return nil, err
			}
		case IsAbsent(err):
			continue
		case err != nil:
			silent = errors.Join(silent, err)
			continue
		}
		if s != nil && r.Before != nil {
			if err := r.Before(s); err != nil {
				return nil, err
			}
		}
		sending, stopWatching := c.watch(ctx, addr, r)
		response, connected, err := c.Send(sending, addr, r)
		stopWatching()
		if err != nil && connected {
			return nil, r.lost(err)
		}
		if err != nil {
			silent = errors.Join(silent, err)
			continue
		}
		f := RefusalOf(addr, response)
		if f == nil {
			return response.Body, nil
		}
		if r.Harmless {
			f.Changed, f.Code = "no", ExitFailed
		}
		if f.Changed != "no" || !f.Local {
			return nil, f
		}
		// Prefer an error from an address that returned a Raft status. Other errors may come from a proxy.
		if refused == nil || s != nil {
			refused = f
		}
		starting, soon = starting || IsStarting(s, f), soon || f.Soon
	}
	if refused != nil {
		refused.Starting, refused.Soon = starting, soon || starting
		return nil, refused
	}
	return nil, c.Unanswered(silent)
}

// Probe fetches the status at addr, to avoid sending a request to a frozen process. Such a request might still run
// later, so it could not be retried elsewhere. The argument left counts the untried addresses.
//
// Only a timeout, a failed lookup, or a missing or wrong --group, is an error. Other failures return nil, nil.
func (c *Client) Probe(ctx context.Context, addr string, left int) (*Status, error) {
	wait := ReadTime
	if left == 1 {
		wait = AnswerTime
	}
	wait = min(wait, max(time.Until(c.deadline), 0)/time.Duration(left))
	ctx, cancel := withPatience(ctx, wait)
	defer cancel()
	s, err := c.status(ctx, addr)
	frozen := err != nil && (ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded))
	if frozen || errors.As(err, new(*net.DNSError)) || IsAbsent(err) || errors.Is(err, ErrHost) {
		return nil, err
	}
	return s, nil
}

// Send posts a request to one address. If connected is false, nothing was sent.
func (c *Client) Send(
	ctx context.Context, addr string, r Request,
) (_ *http.Response, connected bool, _ error) {
	left := max(time.Until(c.deadline).Round(time.Millisecond), time.Millisecond)
	form := url.Values{"timeout": {left.String()}}
	maps.Copy(form, r.Parameters)
	var isTraced, got atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { isTraced.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { got.Store(true) },
	}
	q, err := c.newRequest(httptrace.WithClientTrace(ctx, trace), http.MethodPost, addr, r.Path,
		strings.NewReader(form.Encode()))
	if err != nil {
		return nil, false, err
	}
	maps.Copy(q.Header, r.Header)
	q.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if r.Upload != nil {
		if q.Body, q.ContentLength, err = r.Upload(ctx); err != nil {
			return nil, false, err
		}
		maps.Copy(form, q.URL.Query())
		q.URL.RawQuery, q.GetBody = form.Encode(), nil
		q.Header.Set("Content-Type", "application/octet-stream")
		// Let the member reject the request before the backup is uploaded.
		q.Header.Set("Expect", "100-continue")
	}
	response, err := c.http.Do(q)
	return response, got.Load() || (c.isWrapped && !isTraced.Load()), err
}
