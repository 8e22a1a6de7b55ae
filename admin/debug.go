package admin

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"runtime/pprof"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
)

// This file uses runtime/pprof directly, because importing net/http/pprof would register unprotected routes on
// http.DefaultServeMux in every program.

const (
	debugPath = "/debug/"
	// cpuProfile is the name that net/http/pprof gives to the CPU profile.
	cpuProfile    = "profile"
	maxCPUSeconds = 600
	modulePath    = "github.com/jraft-go/jraft"
)

// debugRoutes adds the routes that describe the whole process. They use POST, as backups do, because a GET may be
// open to everybody.
func (h *handler) debugRoutes(mux *http.ServeMux, raftMetrics func() node.Metrics) {
	mux.Handle("POST /debug/pprof/{name}", h.post(&operation{do: profile, parameters: []string{"seconds", "debug"}}))
	mux.Handle("POST /debug/metrics", h.post(&operation{
		do: func(context.Context, http.ResponseWriter, *http.Request) (any, error) {
			return measure(raftMetrics()), nil
		}}))
}

// asBackup turns a request below [debugPath] into a request for a backup of the whole process. A [WithAuthorize]
// function that guards backups by their path thus guards the profiles, too, without knowing of them.
func asBackup(r *http.Request) *http.Request {
	b := r.Clone(r.Context())
	b.Method, b.Pattern, b.Body, b.ContentLength = http.MethodPost, "POST /backup", http.NoBody, 0
	b.URL.Path, b.URL.RawPath, b.URL.RawQuery = "/backup", "", ""
	uri, _, _ := strings.Cut(r.RequestURI, "?")
	b.RequestURI = strings.TrimSuffix(uri, r.URL.Path) + b.URL.Path
	return b
}

func profile(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	// The profile is buffered, so that a failure gets an error response, and a slow client can't block the profiler.
	var out bytes.Buffer
	write := writeProfile
	if r.PathValue("name") == cpuProfile {
		write = writeCPUProfile
	}
	if err := write(ctx, &out, r); err != nil {
		return nil, err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = out.WriteTo(w) // an error means that the client has gone
	return nil, nil
}

func writeProfile(_ context.Context, out *bytes.Buffer, r *http.Request) error {
	p := pprof.Lookup(r.PathValue("name"))
	if p == nil {
		names := []string{cpuProfile}
		for _, p := range pprof.Profiles() {
			names = append(names, p.Name())
		}
		return &refusal{fmt.Errorf("there is no profile %q, only %s", r.PathValue("name"),
			strings.Join(names, ", ")), http.StatusNotFound}
	}
	if r.Form.Has("seconds") {
		return badRequest(fmt.Errorf("only the CPU's %q takes seconds", cpuProfile))
	}
	format, err := numberOf(r, "debug", 0, 0, 2)
	if err != nil {
		return err
	}
	return p.WriteTo(out, format)
}

func writeCPUProfile(ctx context.Context, out *bytes.Buffer, r *http.Request) error {
	seconds, err := numberOf(r, "seconds", 30, 1, maxCPUSeconds)
	if err != nil {
		return err
	}
	if err := pprof.StartCPUProfile(out); err != nil {
		return &refusal{fmt.Errorf("%w: wait until the other profile is complete", err), http.StatusConflict}
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(time.Duration(seconds) * time.Second):
		return nil
	case <-ctx.Done():
		return declined{fmt.Errorf("the profile of %d seconds is not complete: %w", seconds, ctx.Err())}
	}
}

// numberOf returns the value of an optional parameter.
func numberOf(r *http.Request, name string, byDefault, least, most int) (int, error) {
	text := cmp.Or(r.Form.Get(name), strconv.Itoa(byDefault))
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, badRequest(fmt.Errorf("%s=%s is not a number from %d to %d", name, text, least, most))
	}
	return n, nil
}

// measurements is the response of /debug/metrics. Unlike a scrape, it needs no Prometheus, and has none of the
// program's own metrics, whose labels may hold its data.
type measurements struct {
	Go      string `json:"go"`
	Library string `json:"library"`
	// Raft has durations in nanoseconds.
	Raft    node.Metrics       `json:"raft"`
	Runtime map[string]float64 `json:"runtime"`
}

func measure(raft node.Metrics) measurements {
	m := measurements{Go: runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH, Raft: raft,
		Runtime: map[string]float64{}}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range append([]*debug.Module{&info.Main}, info.Deps...) {
			if module.Path == modulePath {
				m.Library = module.Version
			}
		}
	}
	var samples []metrics.Sample
	for _, d := range metrics.All() {
		if !strings.HasPrefix(d.Name, "/godebug/") {
			samples = append(samples, metrics.Sample{Name: d.Name})
		}
	}
	metrics.Read(samples)
	for _, s := range samples {
		switch s.Value.Kind() {
		case metrics.KindUint64:
			m.Runtime[s.Name] = float64(s.Value.Uint64())
		case metrics.KindFloat64:
			m.Runtime[s.Name] = s.Value.Float64()
		}
	}
	return m
}
