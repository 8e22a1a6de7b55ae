package uitest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

const feedManual = "../../../docs/service/TIMERS_AND_FEEDS.md"

// feedPage runs the manual's script. It also notes what its streams receive, so that the test knows when to go on. And
// it has a reader that knows only onmessage, as pages did before that script existed.
const feedPage = `<!doctype html><link rel="icon" href="data:,"><body><script>
const got = [], plain = [], seen = { cursor: "", refused: 0, expired: 0 };
const old = new EventSource("/watch?prefix=old/");
old.onmessage = (e) => plain.push(JSON.parse(e.data).key);
window.EventSource = class extends EventSource {
  constructor(url) {
    super(url);
    this.addEventListener("cursor", (e) => { seen.cursor = e.data; });
    this.addEventListener("error", () => { seen.refused += this.readyState === EventSource.CLOSED; });
  }
};
%s
const start = () => follow("/watch?prefix=mine/", "", (e) => got.push(e.key), () => { seen.expired++; start(); });
start();
</script>`

// nginxConfig is a plain reverse proxy in one process, so that it ends with the test.
const nginxConfig = `daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
	access_log off;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	server { listen %s; location / { proxy_pass http://%s; } }
}`

// notes is a state whose log keeps only a few events.
type notes struct{ Changes typed.Log[string] }

var (
	notesApp = typed.New[notes]()
	addNote  = typed.Command(notesApp, "add", func(s *notes, e raft.Entry, key string) (typed.Cursor, error) {
		s.Changes.SetLimit(4 << 10)
		s.Changes.Append(e, key, strings.Repeat("x", 500))
		return s.Changes.End(), nil
	})
	noteChanges = typed.Feed(notesApp, "changes", func(s *notes) *typed.Log[string] { return &s.Changes })
)

// site is a service behind nginx.
type site struct {
	t                   *testing.T
	page, dir, raftAddr string
	// proxied is the HTTP address to which nginx connects. On the hidden one, the service runs while no page can reach it.
	proxied, hidden string

	node *node.Node
	stop func()
}

// TestManualsScriptMissesNoEvent runs the JavaScript of the manual in a browser behind nginx.
func TestManualsScriptMissesNoEvent(t *testing.T) {
	browser := findBrowser()
	if _, err := exec.LookPath("nginx"); err != nil || browser == "" {
		t.Skip("needs nginx, and Chromium or Chrome")
	}
	s := &site{t: t, page: fmt.Sprintf(feedPage, manualScript(t)), dir: t.TempDir(), raftAddr: launch.Addr(t),
		proxied: launch.Addr(t), hidden: launch.Addr(t)}
	s.start(s.proxied)
	ctx := open(t, browser, startNginx(t, s.proxied), "/watch")
	// outage restarts the service. The page gets a 502 from nginx, and stays away until the function has returned.
	outage := func(meanwhile func()) {
		refused := await(t, ctx, "the count of refusals", `String(seen.refused)`)
		s.stop()
		await(t, ctx, "a 502", `seen.refused > `+refused)
		s.start(s.hidden)
		meanwhile()
		s.stop()
		s.start(s.proxied)
	}
	requireGot := func(what, keys string, expired int) {
		await(t, ctx, what, fmt.Sprintf(`got.join(" ") === %q && seen.expired === %d`, keys, expired))
	}

	await(t, ctx, "the first cursor", `seen.cursor !== "" && old.readyState === EventSource.OPEN`)
	s.add("other")
	s.add("old/1")
	await(t, ctx, "the reader with only onmessage", `plain.join(" ") === "old/1"`)

	outage(func() { s.add("mine/1") })
	requireGot("an event that was added before the page had any other", "mine/1", 0)

	s.add("mine/2")
	requireGot("a new event", "mine/1 mine/2", 0)
	s.overflow(func(cursor typed.Cursor) {
		await(t, ctx, "a cursor past the events of others", fmt.Sprintf(`seen.cursor === %q`, cursor))
	})
	outage(func() { s.add("mine/3") })
	requireGot("an event after the log has dropped the page's last one", "mine/1 mine/2 mine/3", 0)

	var end typed.Cursor
	outage(func() {
		s.add("mine/lost")
		s.overflow(func(cursor typed.Cursor) { end = cursor })
	})
	await(t, ctx, "a new start after the expired cursor", fmt.Sprintf(`seen.expired === 1 && seen.cursor === %q`, end))
	s.add("mine/4")
	requireGot("an event after the new start", "mine/1 mine/2 mine/3 mine/4", 1)
}

// manualScript returns the only block of JavaScript on the manual's page about feeds.
func manualScript(t *testing.T) string {
	text, err := os.ReadFile(feedManual)
	blocks := regexp.MustCompile("(?ms)^```js\n(.*?)^```$").FindAllSubmatch(text, -1)
	if err != nil || len(blocks) != 1 {
		t.Fatalf("found %d blocks of JavaScript in %s, want one: %v", len(blocks), feedManual, err)
	}
	return string(blocks[0][1])
}

// startNginx returns the URL of a proxy for an address.
func startNginx(t *testing.T, upstream string) string {
	dir, addr := t.TempDir(), launch.Addr(t)
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, nginxConfig, addr, upstream), 0o600); err != nil {
		t.Fatal(err)
	}
	launch.Start(t, "nginx", exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf"))
	awaitReady(t, addr)
	return "http://" + addr
}

func awaitReady(t *testing.T, addr string) {
	launch.Await(t, addr+" is ready", func() error {
		response, err := http.Get("http://" + addr + "/raft/readyz")
		if err == nil && response.Body.Close() == nil && response.StatusCode != http.StatusOK {
			err = errors.New(response.Status)
		}
		return err
	})
}

// start runs the service, a group of one, until s.stop is called.
func (s *site) start(httpAddr string) {
	flags := flag.NewFlagSet("notes", flag.ContinueOnError)
	config := service.Flags(flags, service.Config{Name: "notes", Node: node.Options{Logger: slog.New(slog.DiscardHandler)}})
	err := flags.Parse([]string{"--dir", s.dir, "--addr", s.raftAddr, "--http", httpAddr, "--election-timeout", "200ms"})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	started, ended := make(chan *node.Node, 1), make(chan error, 1)
	go func() {
		ended <- service.Run(ctx, config, notesApp, func(n *node.Node, mux *http.ServeMux) {
			mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, s.page) })
			mux.HandleFunc("GET /watch", func(w http.ResponseWriter, r *http.Request) {
				service.Events(w, r, noteChanges, n, r.FormValue("prefix"))
			})
			started <- n
		})
	}()
	select {
	case s.node = <-started:
	case err := <-ended:
		cancel()
		s.t.Fatal(err)
	}
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(s.stop)
	awaitReady(s.t, httpAddr)
}

func (s *site) add(key string) typed.Cursor {
	cursor, err := addNote.Do(s.t.Context(), s.node, key)
	if err != nil {
		s.t.Fatal(err)
	}
	return cursor
}

// overflow adds events for other readers until the log has dropped all earlier events. It calls added after each.
func (s *site) overflow(added func(typed.Cursor)) {
	first := s.add("other")
	launch.Await(s.t, "the log has dropped its old events", func() error {
		added(s.add("other"))
		for _, err := range noteChanges.Follow(s.t.Context(), s.node, "", first) {
			if errors.Is(err, typed.ErrCursor) {
				return nil
			}
			break
		}
		return errors.New("it still has them")
	})
}
