package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// nginxConfig adds no header about the client, and sends an IP address as the host. Its second port
// passes each request to one member, and repeats none.
const nginxConfig = `daemon off; user nobody "%[1]s"; pid nginx.pid; error_log stderr notice;
events {}
http {
	access_log off; client_max_body_size 0; proxy_request_buffering off; proxy_buffering off;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp;
	scgi_temp_path tmp;
	upstream queue { server %[2]s max_fails=0; server %[3]s max_fails=0; server %[4]s max_fails=0; }
	server { listen %[5]s; location / { proxy_pass http://%[2]s; } }
	server { listen %[6]s; location / { proxy_pass http://queue; proxy_next_upstream off; } }
}`

// TestLongBehindNginx runs the tutorial's queue on loopback. The first member has no password.
func TestLongBehindNginx(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs four processes: set JRAFT_LONG=1")
	}
	if _, err := exec.LookPath("nginx"); err != nil || runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("needs nginx on Linux, and root to run its workers as another user")
	}
	t.Parallel()
	queue, raftctl := launch.Build(t, "."), launch.Build(t, "../../cmd/raftctl")
	seeds, ports, proxy := launch.Addrs(t, 3), launch.Addrs(t, 3), launch.Addrs(t, 2)
	var members []*launch.Process
	for i, addr := range seeds {
		id := fmt.Sprint("n", i+1)
		cmd := exec.Command(queue, "--id", id, "--addr", addr, "--http", ports[i], "--dir", t.TempDir(),
			"--seeds", strings.Join(seeds, ","), "--election-timeout", "400ms")
		if i > 0 {
			cmd.Env = append(cmd.Environ(), "QUEUE_PASSWORD=secret")
		}
		members = append(members, launch.Start(t, id, cmd))
		members[i].AwaitLog("service: listening")
	}
	operate := func(args ...string) {
		launch.Await(t, "raftctl "+args[0]+" succeeds", func() error {
			cmd := exec.Command(raftctl, args...)
			cmd.Env = []string{"RAFTCTL_ADDR=http://:secret@" + ports[1] + "/raft"}
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
	operate("bootstrap")
	operate("transfer", "n1")

	dir := t.TempDir()
	group, err := exec.Command("id", "-gn", "nobody").Output()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, nginxConfig,
		strings.TrimSpace(string(group)), ports[0], ports[1], ports[2], proxy[0], proxy[1]), 0o600))
	nginx := launch.Start(t, "nginx",
		exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf"))
	defer nginx.Stop() // a kill would leave its workers
	nginx.AwaitLog("start worker process")

	for _, route := range []string{"GET /", "GET /status", "GET /members", "POST /backup",
		"POST /restore", "POST /transfer", "POST /snapshot", "POST /members?remove=n3",
		"POST /bootstrap"} {
		method, path, _ := strings.Cut(route, " ")
		status, body := send(method, proxy[0]+"/raft"+path, "", "")
		require.Equal(t, 403, status, route)
		require.Contains(t, body, "QUEUE_PASSWORD", route)
	}
	status, _ := send("GET", proxy[0]+"/raft/healthz", "", "")
	require.Equal(t, 200, status)
	status, body := send("POST", proxy[0]+"/jobs", "", "payload="+strings.Repeat("x", 11<<20))
	require.Equal(t, 413, status, body)

	// The clients do what the tutorial says: after any failure they repeat the request with its key.
	const clients, each = 4, 15
	var running sync.WaitGroup
	answers, halfway := make([]Job, clients*each), make(chan struct{})
	madeUp := make([]bool, clients)
	for c := range clients {
		running.Go(func() {
			for i := c * each; i < (c+1)*each; i++ {
				if i == each/3 {
					close(halfway)
				}
				launch.Await(t, "a job is added", func() error {
					status, body := send("POST", proxy[1]+"/jobs", fmt.Sprintf(`"job-%d"`, i),
						fmt.Sprint("payload=", i))
					if status != 200 {
						madeUp[c] = madeUp[c] || (status == 502 && !strings.Contains(body, "changed"))
						return fmt.Errorf("%d %s", status, body)
					}
					return json.Unmarshal([]byte(body), &answers[i])
				})
			}
		})
	}
	<-halfway
	members[0].Kill()
	running.Wait()
	require.Contains(t, madeUp, true, "no client has got a status of nginx")
	var jobs []Job
	launch.Await(t, "the jobs are listed", func() error {
		_, body := send("GET", ports[1]+"/jobs", "", "")
		return json.Unmarshal([]byte(body), &jobs)
	})
	require.ElementsMatch(t, answers, jobs)
}

// send returns the status 0 if there was no response.
func send(method, url, key, form string) (status int, body string) {
	r, err := http.NewRequest(method, "http://"+url, strings.NewReader(form))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Idempotency-Key", key)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}
