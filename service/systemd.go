package service

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
)

// notifyPause is the longest interval between two health checks for systemd.
const notifyPause = 500 * time.Millisecond

// notifier reports the service's state to systemd; see sd_notify(3).
type notifier struct {
	socket string // empty if no service manager listens
	// watchdog is how long systemd waits for a keepalive before it kills the process, or 0 for no limit.
	watchdog time.Duration
}

func newNotifier() notifier {
	n := notifier{socket: os.Getenv("NOTIFY_SOCKET")}
	if pid := os.Getenv("WATCHDOG_PID"); pid == "" || pid == strconv.Itoa(os.Getpid()) {
		// If the variable is unset, micros is 0, which disables the watchdog notifications.
		micros, _ := strconv.ParseUint(os.Getenv("WATCHDOG_USEC"), 10, 50)
		n.watchdog = time.Duration(micros) * time.Microsecond
	}
	return n
}

// run reports the server's health and readiness to systemd until ctx ends. "systemctl restart" thus blocks until the
// server is ready, when it is safe to restart the next machine.
func (n notifier) run(ctx context.Context, s *Server) {
	if n.socket == "" {
		return
	}
	pause := notifyPause
	if n.watchdog > 0 {
		pause = min(pause, n.watchdog/4)
	}
	for last := ""; ; {
		if n.watchdog > 0 && s.probe(ctx, "/healthz").OK {
			_ = n.send("WATCHDOG=1") // if this fails, the next notification may still be in time
		}
		state := "READY=1\nSTATUS=ready"
		if s.draining.Load() {
			state = "STOPPING=1\nSTATUS=shutting down"
		} else if p := s.probe(ctx, "/readyz?witness=true"); !p.OK {
			state = "STATUS=not ready: " + strings.ReplaceAll(p.Error, "\n", "; ")
		}
		if state != last && n.send(state) == nil {
			last = state
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

func (n notifier) send(lines string) error {
	conn, err := net.Dial("unixgram", n.socket) // Dial handles the "@" prefix of an abstract socket
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(notifyPause))
	_, err = conn.Write([]byte(lines))
	return err
}

// probe calls a health endpoint such as /healthz in process, and returns its answer. Use it only under [Run] and its
// variants, whose admin handlers have no middleware of the program.
func (s *Server) probe(ctx context.Context, path string) (p adminjson.Probe) {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, adminPath+path, nil) // can't fail: the URL is well-formed
	var w recorder
	s.serveAdmin(&w, r)
	_ = json.Unmarshal([]byte(w.String()), &p) // an invalid answer leaves p.OK false
	return p
}

// recorder is a ResponseWriter that keeps only the body.
type recorder struct{ strings.Builder }

// Header implements http.ResponseWriter.
func (*recorder) Header() http.Header { return http.Header{} }

// WriteHeader implements http.ResponseWriter.
func (*recorder) WriteHeader(int) {}
