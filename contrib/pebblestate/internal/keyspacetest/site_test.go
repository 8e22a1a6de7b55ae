package keyspacetest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// programVariable makes the test's binary run a service instead of the tests.
const programVariable = "KEYSPACE_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) == "single" {
		runSingleGroup()
	}
	m.Run()
}

// runSingleGroup is a service before its move. It has the Map of the example, but another command.
func runSingleGroup() {
	type store struct{ Values typed.Map[string, string] }
	type record struct{ Key, Value string }
	single := typed.New[store]()
	set := typed.Command(single, "set", func(s *store, _ raft.Entry, r record) (int, error) {
		s.Values.Set(r.Key, r.Value)
		return s.Values.Len(), nil
	})
	config := service.Flags(flag.CommandLine, service.Config{Name: "store", Node: node.Options{State: pebblestate.New()}})
	flag.Parse()
	log.Fatal(service.Run(context.Background(), config, single, func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("PUT /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
			var value string
			err := service.Decode(r, &value)
			if err == nil {
				_, err = set.Do(r.Context(), n, record{r.PathValue("key"), value}, service.Key(r, ""))
			}
			service.Reply(w, "stored", err)
		})
	}))
}

// programs has the paths of the built commands.
type programs struct{ raftctl, keyspace string }

// site is the place of one process, which may be started several times.
type site struct {
	*launch.Process
	t                   *testing.T
	bin                 programs
	dir, addr, httpAddr string
	client              *http.Client
}

func newSite(t *testing.T, bin programs) *site {
	s := &site{t: t, bin: bin, dir: t.TempDir(), addr: launch.Addr(t), httpAddr: launch.Addr(t)}
	s.client = &http.Client{Transport: client.New("http://" + s.httpAddr)}
	t.Cleanup(s.client.CloseIdleConnections)
	return s
}

func (s *site) launch(program string, args ...string) {
	args = append(args, "--dir", s.dir, "--addr", s.addr, "--http", s.httpAddr)
	cmd := exec.Command(s.bin.keyspace, args...)
	if program == "single" {
		cmd = launch.Self([]string{programVariable + "=" + program}, args...)
	}
	cmd.Env = append(cmd.Environ(), "KEYS_PASSWORD=secret", "STORE_PASSWORD=secret")
	s.Process = launch.Start(s.t, program, cmd)
}

// start runs the example with a number of groups, and with the cluster id that belongs to that number.
func (s *site) start(groups int, args ...string) *site {
	s.launch("keyspace", append(args, "--groups", fmt.Sprint(groups), "--cluster", fmt.Sprint("keys-", groups))...)
	s.AwaitLog("service: listening")
	return s
}

func (s *site) awaitStatus(path string) {
	launch.Await(s.t, path+" answers", func() error {
		if status, body := s.send("GET", path, ""); status != http.StatusOK {
			return fmt.Errorf("status %d: %s", status, body)
		}
		return nil
	})
}

func (s *site) createGroups(groups int) *site {
	s.awaitStatus("/raft/readyz")
	args := []string{"create-group"}
	for i := range groups {
		args = append(args, fmt.Sprint(i, "-of-", groups))
	}
	s.raftctl(args...)
	return s
}

func (s *site) tryRaftctl(args ...string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), s.bin.raftctl, args...)
	cmd.Env = append(os.Environ(), "RAFTCTL_ADDR=http://"+s.httpAddr+"/raft", "RAFTCTL_HEADER=Authorization: Bearer secret")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *site) raftctl(args ...string) {
	s.t.Helper()
	out, err := s.tryRaftctl(args...)
	require.NoError(s.t, err, out)
}

// inspect runs that command of the example without any of its flags, and returns the standard output.
func (s *site) inspect(args ...string) string {
	var messages strings.Builder
	cmd := exec.Command(s.bin.keyspace, append([]string{"inspect"}, args...)...)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	require.NoError(s.t, err, messages.String())
	return string(out)
}

func (s *site) send(method, path, body string) (int, string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, path, strings.NewReader(body))
	require.NoError(s.t, err)
	response, err := s.client.Do(request)
	require.NoError(s.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(s.t, err)
	return response.StatusCode, strings.TrimSpace(string(text))
}

func (s *site) expect(want int, method, path, body string) string {
	s.t.Helper()
	status, text := s.send(method, path, body)
	require.Equal(s.t, want, status, "%s %s: %.300s", method, path, text)
	return text
}

func pathOf(key string) string { return "/keys/" + url.PathEscape(key) }

func (s *site) put(key, value string) { s.expect(http.StatusOK, "PUT", pathOf(key), `"`+value+`"`) }
func (s *site) remove(key string)     { s.expect(http.StatusOK, "DELETE", pathOf(key), "") }

func (s *site) get(key string) string {
	return strings.Trim(s.expect(http.StatusOK, "GET", pathOf(key), ""), `"`)
}

func (s *site) page(prefix, after string) (keys []string) {
	text := s.expect(http.StatusOK, "GET", "/keys?"+url.Values{"prefix": {prefix}, "after": {after}}.Encode(), "")
	require.NoError(s.t, json.Unmarshal([]byte(text), &keys))
	return keys
}
