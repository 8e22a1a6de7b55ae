package admin

import (
	"context"
	"embed"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
)

// URLLabel, which is "admin-url", is the key in node.Options.Labels for the URL at which a member has mounted [Handler],
// such as https://10.0.0.1:8080/raft. With it the page links to the pages of the other members, and
// raftctl and [Client] find all members from the address of one. They follow a URL only to the host of
// that member's own address, and send a password there only over HTTPS, or on loopback if they were given plain HTTP.
const URLLabel = adminjson.URLLabel

//go:embed page
var pageFiles embed.FS

// pageAssets are the names of the scripts, styles and pictures that the pages load.
var pageAssets = func() (names []string) {
	files, _ := pageFiles.ReadDir("page") // fails only for an invalid name
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), ".html") {
			names = append(names, f.Name())
		}
	}
	return names
}()

func (h *handler) serveAssets(mux *http.ServeMux) {
	serve := h.get(Page().ServeHTTP)
	for _, name := range pageAssets {
		mux.Handle("GET /"+name, serve)
	}
}

// opensPage reports whether r comes from a browser that opens the page at path. A browser gets the page even if the
// group or its process is gone. The page then shows the error of its own request for the status.
func opensPage(r *http.Request, path string) bool {
	return r.Method == http.MethodGet && path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// Page returns the web page that shows a group. [Handler] serves the page with the status of its own member. A program
// that watches several members can serve the page with a /status of its own, as the counter example does.
func Page() http.Handler {
	files, _ := fs.Sub(pageFiles, "page") // fails only for an invalid name
	server := http.FileServerFS(files)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; "+
			"img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "+
			"frame-ancestors 'none'") // prevents clickjacking
		h.Set("X-Content-Type-Options", "nosniff")
		// Make browsers revalidate the embedded files, which may change when the program is upgraded.
		h.Set("Cache-Control", "no-cache")
		server.ServeHTTP(w, r)
	})
}

// readTime returns how long a linearizable read takes now, or "" if it takes too long.
func (h *handler) readTime(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	begin := time.Now()
	if _, err := h.node.Read(ctx); err != nil {
		return ""
	}
	return time.Since(begin).String()
}
