//go:build unix

package hangs

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
)

// settingsVariable holds the arguments of a member's process: its Raft address, its directory, its HTTP address, and the Raft
// addresses of all members.
const settingsVariable = "HANGS_MEMBER"

// Three processes use the default logger, and their standard error is a pipe that is full from the start.
func TestServiceWorksWhileStandardErrorIsFull(t *testing.T) {
	if settings := os.Getenv(settingsVariable); settings != "" {
		runMember(t, strings.Split(settings, "\n"))
		return
	}
	slow.Test(t)
	raftAddrs, httpAddrs, pipe := launch.Addrs(t, 3), launch.Addrs(t, 3), fullPipe(t)
	var processes []*launch.Process
	for i, addr := range httpAddrs {
		settings := append([]string{raftAddrs[i], t.TempDir(), addr}, raftAddrs...)
		cmd := launch.Rerun(t, settingsVariable+"="+strings.Join(settings, "\n"))
		cmd.Stderr = pipe
		processes = append(processes, launch.Start(t, addr, cmd))
	}
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	await := func(addr, path, want string) {
		launch.Await(t, path+" has "+want, func() error {
			response, err := client.Get("http://" + addr + path)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), want) || response.StatusCode != http.StatusOK {
				return fmt.Errorf("%s: %s", response.Status, body)
			}
			return nil
		})
	}
	for _, addr := range httpAddrs {
		await(addr, "/apply", "applied")
	}

	processes[0].Kill()
	for _, addr := range httpAddrs[1:] {
		await(addr, "/apply", "applied")
		await(addr, "/blockage", "the logger is blocked")
		await(addr, "/raft/readyz", "")
	}
	processes[1].Stop()
}

// fullPipe returns the writing end of a pipe that is full, and that nobody reads.
func fullPipe(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	// A system may accept single bytes after it has refused a larger write.
	for _, size := range []int{4096, 1} {
		for err = nil; err == nil; {
			require.NoError(t, w.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
			_, err = w.Write(make([]byte, size))
		}
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	return w
}

func runMember(t *testing.T, settings []string) {
	c := service.Config{Name: clusterName, Addr: settings[0], HTTP: settings[2], Drain: time.Millisecond}
	c.Node.Dir = settings[1]
	for i, addr := range settings[3:] {
		id := raft.PeerID(fmt.Sprint("n", i+1))
		c.Node.Peers = append(c.Node.Peers, raft.Peer{ID: id, Addr: addr})
		if addr == c.Addr {
			c.Node.ID = id
		}
	}
	require.NoError(t, service.RunMachine(t.Context(), &c, &machine{newGate()}, func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("/blockage", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, blockage(n.Health())) })
		mux.HandleFunc("/apply", func(w http.ResponseWriter, r *http.Request) {
			if _, err := n.Apply(r.Context(), command); err == nil {
				fmt.Fprint(w, "applied")
			}
		})
	}))
}
