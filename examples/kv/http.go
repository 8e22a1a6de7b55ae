package main

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	requestTime = 10 * time.Second // long enough for an election
	maxValue    = 1 << 20
)

var (
	errNoKey   = errors.New("no such key")
	errVersion = errors.New("the key has another version")
	errTooLong = errors.New("the value would be longer than 1 MiB")
)

// api serves clients over HTTP. They may use any member for any request.
type api struct {
	node    *node.Node
	store   *store
	running context.Context              // ends when the member is told to stop
	session atomic.Pointer[node.Session] // used for clients that have no session of their own
}

func (a *api) routes(mux *http.ServeMux) {
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request) error{
		"GET /kv/{key}": a.read, "PUT /kv/{key}": a.write, "DELETE /kv/{key}": a.write,
		"PATCH /kv/{key}": a.write, "POST /session": a.begin,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := serve(w, r); err != nil {
				http.Error(w, err.Error(), status(err))
			}
		})
	}
}

// status returns the HTTP status for an error.
func status(err error) int {
	var failed *raft.Error
	switch {
	case errors.Is(err, errNoKey):
		return http.StatusNotFound
	case errors.Is(err, errVersion):
		return http.StatusPreconditionFailed
	case errors.Is(err, raft.ErrSessionExpired):
		return http.StatusConflict
	// Some members are too old for the command. The error message lists them.
	case errors.Is(err, raft.ErrVersion):
		return http.StatusNotImplemented
	// For any other Raft error, the message tells the client whether the command may have been applied.
	case errors.As(err, &failed):
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

// authorize lets everybody read the group's status. Changes require the password.
func authorize(r *http.Request) error {
	want := os.Getenv("KV_PASSWORD")
	got, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !bearer {
		_, got, _ = r.BasicAuth()
	}
	known := want != "" && subtle.ConstantTimeCompare([]byte(got), []byte(want)) == 1
	if r.Method == http.MethodGet || known {
		return nil
	}
	return admin.ErrPassword
}

// read returns the value of a key. With stale=5s, the value may be up to five seconds old, which saves asking the
// leader. With watch=17, read waits while the key's version is 17.
func (a *api) read(w http.ResponseWriter, r *http.Request) error {
	// A missing or invalid parameter parses as 0, which makes the read linearizable.
	stale, _ := time.ParseDuration(r.FormValue("stale"))
	if _, err := a.node.Read(r.Context(), node.MaxStale(stale)); err != nil {
		return err
	}
	item, changed := a.store.get(r.PathValue("key"))
	for r.FormValue("watch") == fmt.Sprint(item.Version) {
		select {
		case <-changed:
			item, changed = a.store.get(r.PathValue("key"))
			continue
		case <-r.Context().Done():
		case <-a.running.Done():
		}
		// The long poll has ended before the key changed. Status 304 tells the client to poll again.
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	if item.Version == 0 {
		return errNoKey
	}
	w.Header().Set("Content-Type", "application/octet-stream") // so that no browser interprets the value
	w.Header().Set("ETag", fmt.Sprintf(`"%d"`, item.Version))
	_, err := w.Write(item.Value)
	return err
}

// write sets, extends or deletes a key, and responds with the new version.
func (a *api) write(w http.ResponseWriter, r *http.Request) error {
	c, err := parse(w, r)
	if err != nil {
		return err
	}
	result, err := a.apply(r.Context(), c, r.Header.Get("Idempotency-Key"))
	if err == nil && result.Value == uint64(0) {
		err = errVersion
	} else if refusal, ok := result.Value.(error); ok {
		err = refusal
	}
	if err == nil {
		_, err = fmt.Fprintln(w, result.Value)
	}
	return err
}

func parse(w http.ResponseWriter, r *http.Request) (c command, err error) {
	c.Key = r.PathValue("key")
	if !utf8.ValidString(c.Key) {
		return c, errors.New("the key is not UTF-8")
	}
	if version := r.Header.Get("If-Match"); version != "" {
		c.If = new(uint64)
		*c.If, err = strconv.ParseUint(strings.Trim(version, `"`), 10, 64)
	} else if r.Header.Get("If-None-Match") == "*" {
		c.If = new(uint64)
	}
	if ttl := r.URL.Query().Get("ttl"); ttl != "" && err == nil {
		c.TTL, err = time.ParseDuration(ttl)
	}
	c.Append = r.Method == http.MethodPatch
	if r.Method != http.MethodDelete && err == nil {
		// ReadAll returns a non-nil slice even for an empty body. That matters because a nil Value deletes the key.
		c.Value, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	}
	return c, err
}

// apply replicates a command exactly once, even if it must be retried. A client that wants to retry by itself opens a
// session, and sends the idempotency key SESSION/1 with its first command, SESSION/2 with the next, and so on.
func (a *api) apply(ctx context.Context, c command, key string) (node.Result, error) {
	data, _ := json.Marshal(c) // never fails
	var needs uint32
	if c.Append {
		needs = versionAppend
	}
	if key != "" {
		id, number, _ := strings.Cut(key, "/")
		n, _ := strconv.ParseUint(number, 10, 64)
		return a.node.Apply(ctx, data, node.NeedsVersion(needs), node.Once(raft.SessionID(id), n))
	}
	for {
		session, err := a.session.Load(), error(nil)
		if session == nil {
			if session, err = a.node.NewSession(ctx); err != nil {
				return node.Result{}, err
			}
			a.session.Store(session)
		}
		result, err := session.ApplyVersion(ctx, data, needs)
		if !errors.Is(err, raft.ErrSessionExpired) || raft.OutcomeOf(err) != raft.NotAppended {
			return result, err
		}
		a.session.CompareAndSwap(session, nil) // the session has expired while it was idle
	}
}

func (a *api) begin(w http.ResponseWriter, r *http.Request) error {
	session, err := a.node.NewSession(r.Context())
	if err == nil {
		_, err = fmt.Fprintln(w, session.ID())
	}
	return err
}
