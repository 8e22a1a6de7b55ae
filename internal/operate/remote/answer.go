package remote

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
)

// MaxAnswerBytes limits the size of a JSON response. It is enough for the status of the largest group.
const MaxAnswerBytes = 16 << 20

// CheckAddress is the advice after an answer that does not come from a member.
const CheckAddress = "see that the address is that of admin.Handler, as in " +
	"http://HOST:PORT/raft. If a proxy asks to sign in, put its token into " + HeaderVariable

// NotRunningYet is in the answers of a service that has opened its port, and is still starting its member.
const NotRunningYet = "the member does not run yet"

// IsStarting reports whether a member will soon accept a request that it has refused. s is nil if it has given no status.
func IsStarting(s *Status, refusal *Failure) bool {
	if s != nil {
		return s.Starting && !s.Seeking
	}
	return refusal != nil && refusal.Starting
}

// RefusalOf converts an HTTP error or an unexpected web page to a failure, and closes the body. For any other response
// it returns nil and leaves the body open.
func RefusalOf(addr string, response *http.Response) *Failure {
	isPage := strings.Contains(response.Header.Get("Content-Type"), "html")
	code := response.StatusCode
	if code == http.StatusOK && !isPage {
		return nil
	}
	defer response.Body.Close()
	f := &Failure{Text: addr + " answers " + response.Status, Changed: "no", Next: CheckAddress,
		Code: ExitFailed, Local: true}
	target, noTarget := response.Location()
	var told adminjson.Failure
	body, err := readJSON(response.Body, &told)
	f.Starting = code == http.StatusServiceUnavailable && bytes.Contains(body, []byte(NotRunningYet))
	switch {
	case code == http.StatusOK:
		f.Text = addr + " answers with a web page, not as a member"
	case code/100 == 3 && noTarget == nil:
		target.User, target.RawQuery, target.Fragment = nil, "", "" // they may hold secrets
		f.Text = fmt.Sprintf("%s redirects to %s, and raftctl follows no redirect", addr, target)
	case err == nil && told.Error != "" && told.Changed != "":
		f.Text, f.Changed, f.Next, f.Reason, f.FromMember = told.Error, told.Changed, told.Next, told.Code, true
		f.Absent = code == http.StatusNotFound
		f.Local = f.Absent || code == http.StatusServiceUnavailable || code == http.StatusForbidden
	case code == http.StatusBadRequest && strings.HasPrefix(addr, "http://") &&
		// When plain HTTP is sent to a TLS port, both net/http and nginx answer with an error that mentions "HTTPS".
		bytes.Contains(body, []byte("HTTPS")):
		f.Text = addr + " is an HTTPS port"
		f.Next = "use https://" + strings.TrimPrefix(addr, "http://") + ", and set " + CAVariable +
			" to the members' ca.crt"
	// Unless the status is 4xx, the outcome is unknown: a proxy may have forwarded the request before it failed.
	case code/100 != 4:
		f.Changed = "maybe"
	}
	if code == http.StatusUnauthorized {
		f.Next = "set " + HeaderVariable + " to the header with the password, see raftctl --help"
		f.Reason, f.FromMember = adminjson.CodePassword, false
	}
	// A gateway answers for a member that is down. A member that stops or fails during a request leaves its outcome open.
	isInterrupted := code == http.StatusServiceUnavailable || (!f.FromMember && (code == http.StatusBadGateway || code == http.StatusGatewayTimeout))
	f.Soon = response.Header.Get("Retry-After") != "" || (isInterrupted && f.Changed == "maybe") ||
		f.Reason == adminjson.CodeStopped || f.Reason == adminjson.CodeUnreachable
	if f.Changed != "no" {
		f.Code = ExitUnknown
	}
	return f
}

func readJSON(body io.Reader, into any) (json.RawMessage, error) {
	raw, err := io.ReadAll(io.LimitReader(body, MaxAnswerBytes))
	if err != nil {
		return nil, err
	}
	return bytes.TrimSpace(raw), json.Unmarshal(raw, into)
}
