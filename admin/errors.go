package admin

import (
	"context"
	"errors"
	"net/http"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// advice maps errors to a code, an HTTP status and advice for the client. The first matching row applies. Programs depend on
// the codes, so never change one. docs/reference/ADMIN_API.md lists them.
var advice = []struct {
	cause  error
	code   string
	status int
	next   string
}{
	{callerr.ErrUndelivered, "undelivered", http.StatusConflict,
		"to discard the events, add discard-events=true (raftctl delete-group --discard-events); otherwise remove the cause and repeat the request"},
	{raft.ErrFailed, "failed", http.StatusServiceUnavailable,
		"use another member; remove the cause that /status names, and restart this member"},
	{raft.ErrStopped, adminjson.CodeStopped, http.StatusServiceUnavailable, "use another member, or restart this member"},
	{raft.ErrRemoved, "removed", http.StatusServiceUnavailable, "use another member"},
	{raft.ErrDiverged, "diverged", http.StatusServiceUnavailable,
		"use another member; to back up the wrong state, add diverged=true (raftctl backup --diverged)"},
	{errWitness, "witness", http.StatusServiceUnavailable, "use a full member"},
	{errUnstarted, "unstarted", http.StatusServiceUnavailable, "use another process, or start the group in this process"},
	{errNoGroup, adminjson.CodeNoGroup, http.StatusNotFound, "correct the id, or use another process: /groups lists the groups"},

	{raft.ErrChangeInProgress, "change-in-progress", http.StatusConflict,
		"repeat the request when the other change is complete: /members of the leader shows it"},
	{raft.ErrTransferring, "transferring", http.StatusConflict, "repeat the request after a moment"},
	{node.ErrGroupInUse, "group-in-use", http.StatusConflict, "repeat the request after a moment"},
	{raft.ErrConfigurationStale, "configuration-stale", http.StatusConflict, "check /members, and repeat the request if it is still needed"},
	{directory.ErrRetired, "retired", http.StatusConflict,
		"stop the process, and start it with a new id and an empty directory"},
	{clusterhealth.ErrRefused, "conflict", http.StatusConflict,
		"check /cluster (raftctl members), and repeat the request if it is still needed"},
	{errWouldUndo, codeManaged, http.StatusConflict,
		"change the setting behind that first; raftctl makes the change even if it does not last"},
	{errNoProcess, "no-process", http.StatusNotFound, "correct the id: /cluster (raftctl members) lists the processes"},
	{errNoDirectory, "no-directory", http.StatusServiceUnavailable,
		"repeat the request; if this lasts, /cluster (raftctl members) says what the directory needs"},
	{node.ErrTooManyGroups, "too-many-groups", http.StatusInsufficientStorage, "make room, then repeat the request"},
	{raft.ErrNotElectable, "not-electable", http.StatusConflict, "choose another voter, or see why none responds"},

	{backupfile.ErrNeedsAnswer, "needs-hold", http.StatusBadRequest,
		"add hold=true (raftctl --hold) for a copy, or hold=false if this group replaces the real one"},
	{raft.ErrBadConfiguration, "bad-configuration", http.StatusBadRequest, "correct the request"},
	{raft.ErrTooLarge, "too-large", http.StatusBadRequest, "make the request smaller, or raise the limit on all members"},
	{raft.ErrWrongCluster, "wrong-cluster", http.StatusBadRequest, "use a backup of this cluster and group"},
	{raft.ErrCorrupt, "corrupt", http.StatusBadRequest, "use another backup"},
	{raft.ErrFormat, "format", http.StatusBadRequest,
		"run a release that can read this backup on all members, or use a backup of the present release: a newer backup " +
			"if your program has dropped a field since, and an older backup if it was rolled back"},
	{raft.ErrVersion, "version", http.StatusBadRequest, "upgrade the members that lag, then repeat the request"},
	{errEndInvisible, "http-version", http.StatusHTTPVersionNotSupported,
		"use raftctl backup, or HTTP/1.1 all the way; behind nginx, set proxy_http_version 1.1"},
	{errors.ErrUnsupported, "unsupported", http.StatusNotImplemented, "run a program that supports it"},
	{raft.ErrNotAllowed, "not-allowed", http.StatusForbidden, "send the request to a voter"},

	{errNoBootstrap, "no-bootstrap", http.StatusGatewayTimeout,
		"do what the error says, or else start or correct the machines that are missing; then repeat the request"},
	{raft.ErrDiskFull, "disk-full", http.StatusInsufficientStorage, "make room, then repeat the request"},
	{raft.ErrCatchUp, "catch-up", http.StatusGatewayTimeout,
		"do what the error says, or else see that the peer runs and can be reached; then repeat the request"},
	{raft.ErrNoLeader, "no-leader", http.StatusServiceUnavailable,
		"repeat the request; if this lasts, see that a majority of the voters runs and can be reached"},
	{raft.ErrLeadershipLost, "leadership-lost", http.StatusServiceUnavailable, "repeat the request"},
	{raft.ErrBusy, "busy", http.StatusServiceUnavailable, "repeat the request after a pause"},
	{context.DeadlineExceeded, "timeout", http.StatusGatewayTimeout,
		"repeat the request, with a longer timeout if it needs one"},
}

// codeOfStatus has the codes of the errors that have no row in [advice].
var codeOfStatus = map[int]string{
	http.StatusBadRequest: "bad-request", http.StatusUnauthorized: adminjson.CodePassword, http.StatusForbidden: "forbidden",
	http.StatusNotFound: "not-found", http.StatusConflict: "conflict", http.StatusGone: "deleted",
	http.StatusInternalServerError: "internal", http.StatusServiceUnavailable: "unavailable",
}

// causeOf returns the error for which a code stands, or nil if there is none.
func causeOf(code string) error {
	switch code {
	case adminjson.CodePassword:
		return ErrPassword
	case adminjson.CodeNoGroup:
		return bridge.ErrNoGroup
	}
	for _, a := range advice {
		if a.code == code {
			return a.cause
		}
	}
	return nil
}

var errWitness = errors.New("this member is a witness, which has no state")

// checkFull returns an error if this member is a witness, and so has no state machine. The client then asks another
// member.
func (h *handler) checkFull() error {
	if h.node.StateMachine() == nil {
		return declined{errWitness}
	}
	return nil
}

// soon lists the transient errors, whose responses get a Retry-After header.
var soon = []error{
	raft.ErrNoLeader, raft.ErrLeadershipLost, raft.ErrBusy, raft.ErrTransferring,
	raft.ErrChangeInProgress, errNoDirectory,
}

// refusal is the error of a request that was not carried out.
type refusal struct {
	error
	status int
}

// declined wraps the error of a request that was rejected without changing anything. Its HTTP status is looked up in
// the [advice] table.
type declined struct{ error }

// Unwrap is for [errors.Is].
func (d declined) Unwrap() error { return d.error }

// ErrPassword reports wrong or missing HTTP Basic credentials. Return it from the [WithAuthorize] callback to respond
// with status 401, which makes browsers prompt for them. The error of a [Client] then wraps it.
var ErrPassword = errors.New("wrong user name or password")

func forbidden(err error) error {
	if errors.Is(err, ErrPassword) {
		return &refusal{err, http.StatusUnauthorized}
	}
	return &refusal{err, http.StatusForbidden}
}

func badRequest(err error) error { return &refusal{err, http.StatusBadRequest} }

// fail writes the JSON response for an error of this package or of the member.
func fail(w http.ResponseWriter, err error) {
	f := adminjson.Failure{Error: err.Error(), Changed: "maybe"}
	status := http.StatusInternalServerError
	var refused *refusal
	switch outcome := raft.OutcomeOf(err); {
	case errors.As(err, &refused):
		f.Changed, status = "no", refused.status
	case outcome == raft.NotAppended, errors.As(err, new(declined)):
		f.Changed = "no"
	case outcome == raft.Committed:
		f.Changed = "yes"
	}
	f.Code = codeOfStatus[status]
	for _, a := range advice {
		if errors.Is(err, a.cause) {
			f.Code, f.Next, status = a.code, a.next, a.status
			break
		}
	}
	for _, cause := range soon {
		if errors.Is(err, cause) {
			w.Header().Set("Retry-After", "1")
		}
	}
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="raft"`)
	}
	reply(w, status, f)
}
