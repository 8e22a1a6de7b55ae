package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

// diskFault answers a request for a backup in place of a member that would have sent the given bytes.
type diskFault func(w http.ResponseWriter, r *http.Request, backup []byte)

func refuseWith(code int, text string) diskFault {
	return func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		w.WriteHeader(code)
		fmt.Fprintf(w, `{"error": %q, "changed": "no"}`, text)
	}
}

func sendMost(w http.ResponseWriter, backup []byte) {
	_, _ = w.Write(backup[:len(backup)-5])
	_ = http.NewResponseController(w).Flush()
}

var diskFaults = map[string]diskFault{
	"full":    refuseWith(http.StatusInsufficientStorage, "the disk is full"),
	"failing": refuseWith(http.StatusInternalServerError, "input/output error"),
	"crashed": func(http.ResponseWriter, *http.Request, []byte) { panic(http.ErrAbortHandler) },
	"hanging": func(_ http.ResponseWriter, r *http.Request, _ []byte) { <-r.Context().Done() },
	"failing-midway": func(w http.ResponseWriter, _ *http.Request, backup []byte) {
		sendMost(w, backup)
		panic(http.ErrAbortHandler)
	},
	"hanging-midway": func(w http.ResponseWriter, r *http.Request, backup []byte) {
		sendMost(w, backup)
		<-r.Context().Done()
	},
	"damaged": func(w http.ResponseWriter, _ *http.Request, backup []byte) {
		backup = bytes.Clone(backup)
		backup[len(backup)-13]++
		_, _ = w.Write(backup)
	},
}

// serveFaultyMembers serves a member for each fault at the host of that name, and the sound members "sound" and "slow". It
// returns a counter of the requests for backups.
func serveFaultyMembers(t *testing.T, status string) *atomic.Int32 {
	backup, err := os.ReadFile(goldenBackup)
	require.NoError(t, err)
	var asked atomic.Int32
	serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, status)
			return
		}
		asked.Add(1)
		_, _ = io.Copy(io.Discard, r.Body)
		if fault := diskFaults[r.Host]; fault != nil {
			fault(w, r, backup)
			return
		}
		if r.Host == "slow" {
			time.Sleep(5 * time.Minute)
		}
		_, _ = w.Write(backup)
	}))
	return &asked
}

// requireBackup takes a backup, requires that it is sound and has so many groups, and returns the command's output.
func requireBackup(t *testing.T, groups int, args ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup")
	out := ctl(t, 0, append([]string{"backup", file}, args...)...)
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	b, archive, err := backupfile.OpenEither(bytes.NewReader(data))
	require.NoError(t, err)
	if groups == 1 {
		require.EqualValues(t, len(data), b.Size)
		require.NoError(t, store.VerifyExport(b))
		return out
	}
	defer archive.Close()
	require.Len(t, archive.Groups, groups)
	require.NoError(t, archive.Each(func(b *backupfile.Backup) error { return store.VerifyExport(b) }))
	return out
}

func TestBackupOutlastsAnyTwoBadDisks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		serveFaultyMembers(t, leaderStatus)
		for first := range diskFaults {
			for second := range diskFaults {
				bad, began := first+","+second, time.Now()
				require.Contains(t, requireBackup(t, 1, "-a", bad+",sound"), "in place of http://"+first+":")
				require.LessOrEqual(t, time.Since(began), 2*remote.BasePatience, bad)
				requireBackup(t, 1, "-a", bad+",sound", "--timeout=10s", "--stale")

				file := filepath.Join(t.TempDir(), "backup")
				ctl(t, cli.ExitFailed, "backup", file, "-a", bad)
				require.NoFileExists(t, file)
			}
		}
		require.Contains(t, ctl(t, cli.ExitFailed, "backup", "-", "-a", "full,failing"), "the disk is full\ninput/output error")
		ctl(t, 0, "backup", "-", "-a", "full,hanging,sound")
		require.Contains(t, ctl(t, cli.ExitFailed, "backup", "-", "-a", "damaged,sound"), "a file in place of the pipe")
	})
}

func TestSlowBackupIsNotGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serveFaultyMembers(t, leaderStatus)
		requireBackup(t, 1, "-a", "slow,hanging,full")

		asked := serveFaultyMembers(t, `{"snapshot": {"bytes": 1000000000},`+leaderStatus[1:])
		require.NotContains(t, requireBackup(t, 1, "-a", "slow,sound"), "warning")
		require.EqualValues(t, 1, asked.Load(), "a large state causes no second snapshot")
	})
}

func TestBackupOfADifferingStateComesFromTheChosenMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for flag, status := range map[string]string{
			"--diverged": leaderStatus, "--diverged=false": `{"verification": {"disputed": ["n1", "n2"]},` + leaderStatus[1:],
		} {
			serveFaultyMembers(t, status)
			for fault := range diskFaults {
				ctl(t, cli.ExitFailed, "backup", filepath.Join(t.TempDir(), "backup"), flag, "-a", fault+",sound")
			}
		}
	})
}

func TestStaleBackupNeverFallsBackToAnOlderState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backup, err := os.ReadFile(goldenBackup)
		require.NoError(t, err)
		serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch isStale := r.FormValue("stale") == "true"; {
			case r.Method == http.MethodGet && strings.HasPrefix(r.Host, "older"):
				fmt.Fprint(w, `{"log": {"applied": 5},`+leaderStatus[1:])
			case r.Method == http.MethodGet:
				fmt.Fprint(w, `{"log": {"applied": 9},`+leaderStatus[1:])
			case diskFaults[r.Host] != nil:
				diskFaults[r.Host](w, r, backup)
			case isStale || r.Host == "older-with-leader":
				_, _ = w.Write(backup)
			default:
				refuseWith(http.StatusServiceUnavailable, "no leader")(w, r, nil)
			}
		}))
		for fault := range diskFaults {
			out := ctl(t, cli.ExitFailed, "backup", filepath.Join(t.TempDir(), "backup"), "--stale", "-a", fault+",older")
			require.Contains(t, out, "http://older has an older state", fault)
		}
		for _, addrs := range []string{"older", "full,older,equal", "full,older-with-leader"} {
			requireBackup(t, 1, "--stale", "-a", addrs)
		}
	})
}

// requireBackupsOutlastEachDisk gives each fault to each process in turn. The processes are served at hosts with their IDs.
func requireBackupsOutlastEachDisk(t *testing.T, handlers map[raft.PeerID]http.Handler, groups int, args ...string) {
	for name, fault := range diskFaults {
		var met atomic.Int32
		for bad := range handlers {
			serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				h := handlers[raft.PeerID(r.Host)]
				if r.Host+r.URL.Path != string(bad)+"/backup" && r.URL.Path != "/~"+string(bad)+"/backup" {
					h.ServeHTTP(w, r)
					return
				}
				met.Add(1)
				sound := httptest.NewRecorder()
				h.ServeHTTP(sound, r)
				fault(w, r, sound.Body.Bytes())
			}))
			requireBackup(t, groups, append(args, "-a", "n1,n2,n3")...)
		}
		require.NotZero(t, met.Load(), name)
	}
}

var allowEverybody = admin.WithAuthorize(func(*http.Request) error { return nil })

func TestBackupOfHostsOutlastsABadDisk(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		handlers := map[raft.PeerID]http.Handler{}
		for id, h := range threeHosts(t, "text").Hosts {
			handlers[id] = admin.HostHandler(h, allowEverybody)
		}
		requireBackupsOutlastEachDisk(t, handlers, 2, "--except=A", "--timeout=20s")
	})
}

func TestBackupOfAClusterOutlastsABadDisk(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		s.fill("a", "b", "c")
		handlers := map[raft.PeerID]http.Handler{}
		for id, c := range s.up {
			handlers[id] = admin.ClusterHandler(c, allowEverybody)
		}
		requireBackupsOutlastEachDisk(t, handlers, 3, "--timeout=20s")

		// The process that relays the requests ends after it has listed the groups.
		var hasEnded atomic.Bool
		serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host != "n1" {
				time.Sleep(time.Millisecond)
			} else if hasEnded.Load() || strings.HasSuffix(r.URL.Path, "/backup") {
				hasEnded.Store(true)
				panic(http.ErrAbortHandler)
			}
			handlers[raft.PeerID(r.Host)].ServeHTTP(w, r)
		}))
		requireBackup(t, 3, "-a", "n1,n2")
		require.True(t, hasEnded.Load())

		// The only named process can't keep up with the directory group.
		for label, code := range map[string]int{"http://n2": 0, "http://elsewhere": cli.ExitFailed} {
			serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch r.Host + r.URL.Path {
				case "n1/cluster/groups":
					fmt.Fprint(w, `{"quorum": false}`)
				case "n1/directory/status":
					fmt.Fprintf(w, `{"id": "n1", "role": "follower", "members": [{"id": "n2", "addr": "n2:7000", "role": "voter"}],
						"descriptions": [{"id": "n2", "labels": {%q: %q}}]}`, admin.URLLabel, label)
				default:
					handlers["n2"].ServeHTTP(w, r)
				}
			}))
			ctl(t, code, "backup", filepath.Join(t.TempDir(), "backup"), "-a", "n1")
		}
	})
}
