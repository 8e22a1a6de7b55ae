package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/examples/counter/service"
)

// watcher serves the page that shows the group. It knows all members, and can kill them.
type watcher struct {
	tally *tally
	host  string // the page's host:port

	mu      sync.Mutex // guards cluster
	cluster *cluster
}

// pace is the pause of a client after each increment. It leaves the machine time for other work.
const pace = 10 * time.Millisecond

// watch lets clients increment the counter, and serves the page, until ctx ends.
func (d *demo) watch(ctx context.Context) error {
	if _, err := d.startMembers(ctx); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	w := &watcher{tally: newTally(d.Clients), host: listener.Addr().String(), cluster: d.cluster}
	for i := range d.Clients {
		go w.increment(ctx, i, d.cluster.httpAddrs())
	}
	server := &http.Server{Handler: w.handler(), ReadHeaderTimeout: service.RequestTimeout}
	defer server.Close()
	go func() { d.cluster.fail(server.Serve(listener)) }()
	d.printf("%d clients increment the counter. Ctrl-C ends all.\n\nOpen http://%s", d.Clients, w.host)
	<-ctx.Done()
	s := w.tally.status()
	d.printf("\n%s increments were acknowledged, %d lost, %d applied twice.",
		thousands(int(s.Acked)), s.Lost, s.Twice)
	return context.Cause(ctx)
}

// increment runs one client. Clients begin with different members, so that a paused member blocks only some of them.
func (w *watcher) increment(ctx context.Context, client int, members []string) {
	first := client % len(members)
	c := service.NewClient(append(members[first:], members[:first]...)...)
	for {
		sent := time.Since(w.tally.start)
		total, err := c.Add(ctx, 1)
		if err != nil {
			w.cluster.fail(err)
			return
		}
		w.tally.add(client, ack{total, sent, time.Since(w.tally.start)})
		select {
		case <-time.After(pace):
		case <-ctx.Done():
			return
		}
	}
}

func (w *watcher) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /", admin.Page())
	mux.HandleFunc("GET /status", w.status)
	mux.HandleFunc("POST /members", w.change)
	mux.HandleFunc("POST /transfer", w.change)
	mux.HandleFunc("POST /process", w.control)
	protected := http.NewCrossOriginProtection().Handler(mux)
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Host != w.host { // guards against DNS rebinding
			http.Error(out, "open http://"+w.host, http.StatusForbidden)
			return
		}
		protected.ServeHTTP(out, r)
	})
}

// processStatus describes a member's process in the JSON that is sent to the demo's web page.
type processStatus struct {
	ID    string `json:"id"`
	Addr  string `json:"addr"`
	State string `json:"state"`
	http  string
}

// States of a process, as the page shows them.
const (
	running = "running"
	killed  = "killed"
	paused  = "paused"
)

func (w *watcher) processes() (list []processStatus) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.cluster.members {
		list = append(list, processStatus{p.id, p.addr, p.state(), p.httpAddr()})
	}
	return list
}

func (p *process) state() string {
	select {
	case <-p.run.Exited:
		return killed
	default:
	}
	switch {
	case p.paused:
		return paused
	case p.cut:
		return "cut off"
	}
	return running
}

// status asks all members for their status and their counter, and sends the results to the page.
func (w *watcher) status(out http.ResponseWriter, r *http.Request) {
	processes, acked := w.processes(), w.tally.acknowledged()
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	reports, totals := make([]json.RawMessage, len(processes)), make([]*int64, len(processes))
	var all sync.WaitGroup
	for i, p := range processes {
		if p.State == killed || p.State == paused {
			continue
		}
		ask := func(path string, answer any) {
			_, _ = service.Do(ctx, http.DefaultClient, http.MethodGet, p.http, path, answer)
		}
		all.Go(func() { ask("/raft/status", &reports[i]) })
		all.Go(func() { ask("/get", &totals[i]) })
	}
	all.Wait()
	read := map[string]int64{}
	for i, total := range totals {
		if total != nil {
			w.tally.read(*total, acked)
			read[processes[i].ID] = *total
		}
	}
	load := w.tally.status()
	// Show the number of acknowledged increments from before the counters were read. A later number could exceed the
	// counters, which would look like lost increments.
	load.Acked, load.Totals = acked, read
	out.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(out).Encode(map[string]any{
		"reports":   slices.DeleteFunc(reports, func(m json.RawMessage) bool { return m == nil }),
		"processes": processes,
		"load":      load,
	})
}

// change handles the web page's requests for a membership change or a leadership transfer, by proxying them to a
// member.
func (w *watcher) change(out http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil {
		http.Error(out, err.Error(), http.StatusBadRequest)
		return
	}
	a := w.send(r.Context(), r.URL.Path, r.PostForm)
	if a.status == http.StatusOK {
		// Stop the processes of the members that the request has removed from the group.
		w.end(r.PostForm["remove"])
	}
	a.writeTo(out)
}

// answer is a member's response to an admin request.
type answer struct {
	status int
	body   []byte
}

func (a answer) writeTo(out http.ResponseWriter) {
	out.WriteHeader(a.status)
	_, _ = out.Write(a.body) // an error means that the page has gone
}

// changedNothing reports whether the request has certainly failed without an effect.
func (a answer) changedNothing() bool {
	var failure struct{ Changed string }
	return json.Unmarshal(a.body, &failure) == nil && failure.Changed == "no"
}

// send posts an admin request to one running member after another, and returns the first answer. It passes over a
// learner's refusal, because only voters may change the group.
func (w *watcher) send(ctx context.Context, path string, form url.Values) answer {
	last := answer{http.StatusServiceUnavailable, []byte("no member is running and connected")}
	for _, p := range w.processes() {
		if p.State != running {
			continue
		}
		a, err := post(ctx, "http://"+p.http+"/raft"+path, form)
		if err != nil {
			continue // a retry is safe, because changes are idempotent
		}
		last = a
		if a.status != http.StatusForbidden {
			break
		}
	}
	return last
}

func post(ctx context.Context, address string, form url.Values) (answer, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address,
		strings.NewReader(form.Encode()))
	if err != nil {
		return answer{}, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return answer{response.StatusCode, body}, err
}

// end ends the processes of members that were removed, or never added.
func (w *watcher) end(ids []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range slices.Clone(w.cluster.members) {
		if slices.Contains(ids, p.id) {
			w.cluster.stop(p)
		}
	}
}

// control starts, kills, pauses or cuts off a process, as the page requests.
func (w *watcher) control(out http.ResponseWriter, r *http.Request) {
	what, id := r.PostFormValue("do"), r.PostFormValue("id")
	if what == "new" {
		p, err := w.startNew()
		if err != nil {
			http.Error(out, err.Error(), http.StatusInternalServerError)
			return
		}
		a := w.send(r.Context(), "/members", change([]*process{p}, nil))
		if a.changedNothing() {
			w.end([]string{p.id})
		}
		a.writeTo(out)
		return
	}
	if err := w.do(what, id); err != nil {
		http.Error(out, err.Error(), http.StatusConflict)
	}
}

func (w *watcher) startNew() (*process, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	added, err := w.cluster.add(1)
	if err != nil {
		return nil, err
	}
	if err := w.cluster.start(added[0]); err != nil {
		return nil, err
	}
	w.cluster.connect()
	return added[0], nil
}

func (w *watcher) do(what, id string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.cluster.members, func(p *process) bool { return p.id == id })
	if i < 0 {
		return fmt.Errorf("there is no process %q", id)
	}
	p := w.cluster.members[i]
	if dead := p.state() == killed; dead != (what == "restart") {
		return fmt.Errorf("can't %s %s in its current state", what, id)
	}
	switch what {
	case "kill":
		w.cluster.kill(p)
	case "restart":
		p.paused, p.cut = false, false
		if err := w.cluster.start(p); err != nil {
			return err
		}
	case "pause":
		if err := p.pause(); err != nil {
			return err
		}
		p.paused = true
	case "continue":
		if err := p.resume(); err != nil {
			return err
		}
		p.paused = false
	case "cut", "reconnect":
		p.cut = what == "cut"
	default:
		return fmt.Errorf("there is no action %q", what)
	}
	w.cluster.connect()
	return nil
}
