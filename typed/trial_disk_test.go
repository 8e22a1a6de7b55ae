package typed_test

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

var errNoFiles = &fs.PathError{Op: "open", Path: "a.txt", Err: syscall.EMFILE}

type folder struct {
	Files []int `codec:",small"`
}

// folderApp is the program of one member. Its command adds a file, and then returns the error that fault gives for that file.
type folderApp struct {
	*typed.App[folder]
	add  *typed.CommandOf[int, none]
	list *typed.QueryOf[none, []int]
}

func newFolderApp(fault func(file int) error) *folderApp {
	a := &folderApp{App: typed.New[folder]()}
	a.add = typed.Command(a.App, "add", func(f *folder, _ raft.Entry, file int) (none, error) {
		f.Files = append(f.Files, file)
		return none{}, fault(file)
	})
	a.list = typed.Query(a.App, "list", func(f *folder, _ none) ([]int, error) { return slices.Sorted(slices.Values(f.Files)), nil })
	return a
}

// startFolders starts three members, of which the first leads.
func startFolders(t *testing.T, fault func(member, file int) error) (*crew, []*folderApp) {
	g, apps := newCrew(t, 3, 2*time.Millisecond), make([]*folderApp, 3)
	for i := range apps {
		apps[i] = newFolderApp(func(file int) error { return fault(i, file) })
		g.start(apps[i].NewMachine, i)
	}
	g.lead(0)
	return g, apps
}

// sender returns a function that sends the command for a file in one of five ways. All its calls are attempts of one request.
func (a *folderApp) sender(ctx context.Context, n *node.Node, way, file int) func() error {
	cmd := a.add.Encode(file)
	resultOf := func(r node.Result, err error) error {
		if err == nil {
			_, err = a.add.Result(r.Value)
		}
		return err
	}
	switch way {
	case 0:
		return func() error { _, err := a.add.Do(ctx, n, file); return err }
	case 1:
		return func() error { _, err := a.add.Do(ctx, n, file, typed.Key(fmt.Sprint(file))); return err }
	case 2:
		session := must(n.NewSession(ctx))
		return func() error { return resultOf(session.Apply(ctx, cmd)) }
	case 3:
		once := node.Once(must(n.NewSession(ctx)).ID(), 1)
		return func() error { return resultOf(n.Apply(ctx, cmd, once)) }
	}
	return func() error {
		done := make(chan error, 1)
		n.Submit(cmd, func(r node.Result, err error) { done <- resultOf(r, err) })
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Commands overlap, and come through all members in all ways. Some fail on every member, some only on the leader, and some
// only in their first runs.
func TestNewCommandWithAnErrorOfTheMachineIsRefusedAndLeavesNoTrace(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(6) {
		bubble.Run(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 3))
			var requests [40]struct {
				cause        error
				onlyOnLeader bool
				// failures is how many more runs fail.
				failures atomic.Int64
			}
			g, apps := startFolders(t, func(member, file int) error {
				q := &requests[file]
				if (member == 0 || !q.onlyOnLeader) && q.failures.Add(-1) >= 0 {
					return q.cause
				}
				return nil
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var all sync.WaitGroup
			var refused atomic.Int32
			var files []int
			begin := make(chan struct{})
			for file := range requests {
				q, via, way, delay := &requests[file], r.IntN(3), r.IntN(5), time.Duration(r.IntN(20))*time.Millisecond
				q.cause, q.onlyOnLeader = []error{errNoFiles, raft.ErrDiskFull}[r.IntN(2)], r.IntN(2) == 0
				failures := []int64{0, 1, 1000}[r.IntN(3)]
				q.failures.Store(failures)
				files = append(files, file)
				send := apps[via].sender(ctx, g.nodes[via], way, file)
				all.Go(func() {
					<-begin
					time.Sleep(delay)
					err := send()
					if err == nil {
						assert.NotEqual(t, int64(1000), failures, "file %d was added despite its error", file)
						return
					}
					refused.Add(1)
					assert.Positive(t, failures, err)
					assert.Equal(t, raft.NotAppended, raft.OutcomeOf(err), err)
					for _, wrong := range []error{callerr.ErrFinal, callerr.ErrKeyUnused, typed.ErrRefused, raft.ErrFailed} {
						assert.NotErrorIs(t, err, wrong)
					}
					q.failures.Store(0)
					assert.NoError(t, send(), "the retry of file %d", file)
				})
			}
			close(begin)
			all.Wait()

			require.Positive(t, refused.Load())
			for i, app := range apps {
				stored, err := app.list.Do(ctx, g.nodes[i], none{})
				require.NoError(t, err)
				require.Equal(t, files, stored)
			}
		})
	}
}

// The new command would be judged on a state that lacks the entry in flight.
func TestEntryInFlightWithAnErrorOfTheMachineVoidsTheTrial(t *testing.T) {
	app := newFolderApp(func(file int) error { return []error{errNoFiles, nil}[file] })

	err := bridge.MachineOf(app.NewMachine()).Try(extension.TrialOptions{}, func(trial extension.Trial) {
		trial.Replay(raft.Entry{Term: 1, Index: 1, Data: app.add.Encode(0)})
		_, _ = trial.Try(raft.Entry{Term: 1, Index: 2, Data: app.add.Encode(1)}, 1<<20, false)
	})

	require.ErrorAs(t, err, new(*extension.DiskResultError))
}

func TestLeaderWarnsWhileItsMachineFailsCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, apps := startFolders(t, func(member, _ int) error { return map[int]error{0: errNoFiles}[member] })

		_, err := apps[1].add.Do(t.Context(), g.nodes[1], 7)

		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), err)
		synctest.Sleep(time.Second)
		require.Regexp(t, `^"add" was refused.*a\.txt.*transfer the leadership`, warning(g.nodes[0], "command-io"))
		require.Empty(t, warning(g.nodes[1], "command-io"))
		synctest.Sleep(2 * time.Minute)
		require.Empty(t, warning(g.nodes[0], "command-io"))
	})
}
