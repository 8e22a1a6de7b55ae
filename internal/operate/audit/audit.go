// Package audit logs who downloads a backup, and whose requests to the admin routes are refused.
//
// No line has a header, a user name or the text of an error, because each of those may contain a password.
package audit

import (
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/logs"
)

const (
	// Anybody can cause refusals, so at most refusalsPerPeriod are logged in a period.
	period            = time.Minute
	refusalsPerPeriod = 5
	// maxTextBytes limits each value that the client chooses.
	maxTextBytes = 200
)

// Log writes the lines of one server. Its methods may be called concurrently. A nil Log writes nothing.
type Log struct {
	logger *slog.Logger

	mu          sync.Mutex
	periodBegan time.Time
	// logged counts the refusals that were logged in this period, and unlogged those that were left out since the last line.
	logged, unlogged int
}

// New returns a Log that writes to logger, even after the logger's member has stopped. It returns nil if logger is nil.
func New(logger *slog.Logger) *Log {
	if logger == nil {
		return nil
	}
	return &Log{logger: logs.Lasting(logger)}
}

// Download logs that a client was allowed to download a backup. Call it before any data is sent, so that a client can't
// avoid the line by breaking off.
func (l *Log) Download(r *http.Request) {
	if l == nil {
		return
	}
	logger := l.logger
	if group := r.URL.Query().Get("group"); group != "" {
		logger = logger.With("of_group", cut(group))
	}
	logger.Info("admin: allowed the download of a backup", "client", r.RemoteAddr)
}

// ErrClientLeft means that a client can't be identified, because it has closed its connection.
var ErrClientLeft = errors.New("the client seems to have left")

// Refusal logs a request that was not authorized, or only counts it if there are too many.
func (l *Log) Refusal(r *http.Request, why error) {
	// raftctl asks all its addresses at once, and abandons the other requests when it has an answer.
	isAbandonedRead := r.Method == http.MethodGet && errors.Is(why, ErrClientLeft)
	if l == nil || isAbandonedRead {
		return
	}
	if unlogged, ok := l.admit(); ok {
		l.logger.Warn("admin: refused a request that is not authorized", "client", r.RemoteAddr,
			"request", cut(r.Method+" "+r.URL.EscapedPath()), "has_authorization", r.Header.Get("Authorization") != "",
			"unlogged", unlogged)
	}
}

func (l *Log) admit() (unlogged int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.periodBegan) >= period {
		l.periodBegan, l.logged = time.Now(), 0
	}
	if l.logged == refusalsPerPeriod {
		l.unlogged++
		return 0, false
	}
	l.logged++
	unlogged, l.unlogged = l.unlogged, 0
	return unlogged, true
}

func cut(text string) string { return text[:min(len(text), maxTextBytes)] }
