package client

import (
	"fmt"
	"net/http"
	"strings"
)

// After the statuses 301 to 303, net/http turns a write into a GET. That suits a route that has applied the write, and
// points to its result. But after a gateway's redirect the write is lost, and the GET must not pass for its success.

// appliedHeader marks the redirect of a route that has applied a command, and the failure of one that may have.
const appliedHeader = "Raft-Applied"

// unconfirmedWrite returns the write that a redirect has turned into the read r. It returns nil if there is none, or if
// the service has confirmed that write.
func unconfirmedWrite(r *http.Request) *http.Request {
	redirect := r.Response
	if redirect == nil || redirect.Request == nil || isWrite(r) || !isWrite(redirect.Request) ||
		redirect.Header.Get(appliedHeader) != "" {
		return nil
	}
	return redirect.Request
}

// leavesOrigin reports whether the redirect that has led to r names another scheme or host.
func leavesOrigin(r *http.Request) bool {
	from := r.Response.Request.URL
	to, err := r.Response.Location()
	return err != nil || to.Scheme != from.Scheme || !strings.EqualFold(to.Host, from.Host)
}

// hasMoved reports whether the redirect that has led to r names a new address for the same resource, and not a result.
func hasMoved(r *http.Request) bool {
	status := r.Response.StatusCode
	return status == http.StatusMovedPermanently ||
		(status == http.StatusFound && r.URL.Path == r.Response.Request.URL.Path && leavesOrigin(r))
}

// dropsWrite reports whether r is what remains of a write for the service that was told to use another address.
func (t *Transport) dropsWrite(r *http.Request) bool {
	first := unconfirmedWrite(r)
	if first == nil || !hasMoved(r) {
		return false
	}
	for first.Response != nil && first.Response.Request != nil {
		first = first.Response.Request
	}
	return t.members.find(first.URL) != nil
}

// checkRedirects returns an error if a response is unlikely to be the result of the write that [Call] has sent. It is
// stricter than the Transport, because the caller of Call can't look at the response, which may be a login page.
func checkRedirects(response *http.Response) error {
	isPage := strings.HasPrefix(response.Header.Get("Content-Type"), "text/html")
	for r := response.Request; r != nil && r.Response != nil; r = r.Response.Request {
		write := unconfirmedWrite(r)
		if write == nil {
			continue
		}
		showsResult := r.Response.StatusCode == http.StatusSeeOther ||
			(r.Response.StatusCode == http.StatusFound && write.Method == http.MethodPost && !leavesOrigin(r))
		if isPage || !showsResult {
			return errDropped(r)
		}
	}
	return nil
}

func errDropped(r *http.Request) error {
	to := *r.URL
	to.User, to.RawQuery = nil, "" // both may have secrets
	return &failure{doubt: doubtAttempt, permanent: true, cause: fmt.Errorf("the status %d turns the %s into a GET of %s, which "+
		"does not confirm it: call the final URL, or redirect with 307 or 308", r.Response.StatusCode, r.Response.Request.Method, &to)}
}
