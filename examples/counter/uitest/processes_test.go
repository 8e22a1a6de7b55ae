package uitest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// process is a process of an example, which can be started again with its data.
type process struct {
	*launch.Process
	t           *testing.T
	id, web     string
	commandLine []string
}

func (p *process) start(flags ...string) {
	cmd := exec.Command(p.commandLine[0], append(p.commandLine[1:], flags...)...)
	cmd.Env = append(cmd.Environ(), "VISITS_PASSWORD=secret", "TENANTS_PASSWORD=secret")
	p.Process = launch.Start(p.t, p.id, cmd)
	send(p.t, http.MethodGet, p.page()+"healthz")
}

func (p *process) page() string { return pageAt("http://" + p.web) }

// pageAt returns the URL of a server's page, with the password.
func pageAt(server string) string { return strings.Replace(server, "//", "//me:secret@", 1) + "/raft/" }

// deployment is an example whose processes serve one kind of page.
type deployment struct {
	name, dir string
	// start starts the processes n1, n2 and so on.
	start func(t *testing.T, program string, n int) []*process
	// well is a part of the headline while all processes work.
	well string
}

var (
	aGroup   = deployment{"group", "../../hello", startHello, " leads. "}
	aHost    = deployment{"Host", "../../shards", startShards, "groups, no problems"}
	aCluster = deployment{"cluster", "../../tenants/server", startTenants, "processes, no problems"}
)

func startServices(t *testing.T, program string, n int, flags ...string) (all []*process) {
	addrs := launch.Addrs(t, n)
	for i, addr := range addrs {
		p := &process{t: t, id: fmt.Sprint("n", i+1), web: launch.Addr(t)}
		p.commandLine = append([]string{program, "--id", p.id, "--dir", t.TempDir(), "--addr", addr, "--http", p.web}, flags...)
		if n > 1 {
			p.commandLine = append(p.commandLine, "--seeds", strings.Join(addrs[:3], ","))
		}
		p.start()
		all = append(all, p)
	}
	return all
}

func startHello(t *testing.T, program string, n int) []*process {
	all := startServices(t, program, n)
	if n > 1 {
		post(t, all[0].page()+"bootstrap")
	}
	for _, p := range all {
		awaitReady(t, p.web)
	}
	return all
}

// tenants are the groups that startTenants creates.
var tenants = []string{"ann", "bob", "cat", "dan"}

func startTenants(t *testing.T, program string, n int) []*process {
	all := startServices(t, program, n, "--dead-after", "5s")
	post(t, all[0].page()+"directory/bootstrap")
	for _, p := range all {
		awaitReady(t, p.web)
	}
	for _, name := range tenants {
		send(t, http.MethodPut, "http://"+all[0].web+"/tenants/"+name)
	}
	return all
}

func startShards(t *testing.T, program string, n int) (all []*process) {
	layout := filepath.Join(t.TempDir(), "layout.json")
	var listed []string
	for i := range n {
		p := &process{t: t, id: fmt.Sprint("n", i+1), web: launch.Addr(t)}
		p.commandLine = []string{program, "serve", "--id", p.id, "--dir", t.TempDir(), "--layout", layout}
		listed = append(listed, fmt.Sprintf(`{"id": %q, "raft": %q, "http": %q}`, p.id, launch.Addr(t), p.web))
		all = append(all, p)
	}
	if err := os.WriteFile(layout, fmt.Appendf(nil, `{"shards": 4, "processes": [%s]}`, strings.Join(listed, ",")), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		p.start("--bootstrap")
	}
	return all
}

// post repeats a request until it succeeds.
func post(t *testing.T, url string) { send(t, http.MethodPost, url) }

// send repeats a request until it succeeds.
func send(t *testing.T, method, url string) {
	launch.Await(t, method+" "+url+" succeeds", func() error {
		request, err := http.NewRequestWithContext(t.Context(), method, url, nil)
		if err != nil {
			return err
		}
		r, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if text, _ := io.ReadAll(r.Body); r.StatusCode != http.StatusOK {
			return errors.New(string(text))
		}
		return nil
	})
}
