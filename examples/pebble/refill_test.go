package pebble_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	lsm "github.com/cockroachdb/pebble/v2"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// TestRefill runs three processes under load. One loses its disk, and is killed twice while it gets the database back: during
// the transfer, and in Restore. In the end each database must have exactly the votes that the callers have counted.
func TestRefill(t *testing.T) {
	slow.Test(t)
	if settings := os.Getenv(memberVariable); settings != "" {
		runMember(t, settings)
	}
	var members [3]member
	for i := range members {
		peer := raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i+1)), Addr: launch.Addr(t)}
		members[i] = member{Peer: peer, HTTP: launch.Addr(t), Dir: t.TempDir(), IsFounder: i == 0}
	}
	founder, victim := members[0], members[2]
	must(t, fill(t, filepath.Join(founder.Dir, "tally"), *databaseMiB).Close())
	founder.start(t)
	var process *launch.Process
	for _, m := range members[1:] {
		process = m.start(t)
		must(t, founder.insist(t.Context(), fmt.Sprintf("/add/%s/%s", m.Peer.ID, m.Peer.Addr)))
		must(t, m.insist(t.Context(), "/ready"))
		t.Log(m.Peer.ID, "has joined")
	}
	load := startLoad(t, members[:2])
	load.awaitMore(t)

	process.Kill()
	must(t, os.RemoveAll(victim.Dir))
	inTransfer, inRestore := victim, victim
	inTransfer.HangsAfterBytes, inRestore.HangsInRestore = int64(*databaseMiB)<<20/2, true
	inTransfer.runUntilItHangs(t)
	t.Log("killed during the transfer, after", load.total.Load(), "votes")
	load.awaitMore(t)
	inRestore.runUntilItHangs(t)
	linked, _ := countLinked(t, filepath.Join(victim.Dir, "tally", "restoring"), filepath.Join(victim.Dir, "raft", "snapshot"))
	t.Log("killed in Restore, after", load.total.Load(), "votes, with", linked>>20, "MiB linked")
	if linked == 0 {
		t.Fatal("Restore has copied the tables")
	}
	victim.start(t)
	must(t, victim.insist(t.Context(), "/ready"))
	load.awaitMore(t)
	load.finish()
	t.Log("refilled after", load.total.Load(), "votes")

	for _, path := range []string{"/ready", "/stop"} {
		for _, m := range members {
			must(t, m.insist(t.Context(), path))
		}
	}
	for _, m := range members {
		m.requireVotes(t, load.votes)
	}
}

// retry repeats a step until it succeeds. Its limit only ends a test that hangs, and grows with the database.
func retry(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, launch.Patience*time.Duration(1+*databaseMiB/128))
	defer cancel()
	for {
		err := step(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (m member) start(t *testing.T) *launch.Process {
	settings, err := json.Marshal(m)
	must(t, err)
	return launch.Start(t, string(m.Peer.ID), launch.Rerun(t, memberVariable+"="+string(settings)))
}

func (m member) runUntilItHangs(t *testing.T) {
	t.Helper()
	process := m.start(t)
	must(t, retry(t.Context(), func(context.Context) error {
		if !strings.Contains(process.Log(), awaitsKill) {
			return errors.New("the refill has not got halfway")
		}
		return nil
	}))
	process.Kill()
}

// insist repeats a request until it succeeds.
func (m member) insist(ctx context.Context, path string) error {
	return retry(ctx, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+m.HTTP+path, nil)
		if err != nil {
			return err
		}
		reply, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		text, err := io.ReadAll(reply.Body)
		if reply.StatusCode != http.StatusOK {
			return fmt.Errorf("%s on %s: %s", path, m.Peer.ID, text)
		}
		return err
	})
}

// requireVotes reads every record of a stopped member. Each name must have the vote from fill, and the added votes.
func (m member) requireVotes(t *testing.T, added []atomic.Uint64) {
	db, err := lsm.Open(filepath.Join(m.Dir, "tally", "db"), &lsm.Options{ReadOnly: true})
	must(t, err)
	defer db.Close()
	prefix := []byte("votes/")
	records, err := db.NewIter(&lsm.IterOptions{LowerBound: prefix})
	must(t, err)
	defer records.Close()
	records.First()
	for i := range added {
		if !records.Valid() || !bytes.Equal(bytes.TrimPrefix(records.Key(), prefix), longName(i)) {
			t.Fatalf("%s lacks name %d: %v", m.Peer.ID, i, records.Error())
		}
		if got, want := binary.BigEndian.Uint64(records.Value()), 1+added[i].Load(); got != want {
			t.Fatalf("%s has %d votes for name %d, want %d", m.Peer.ID, got, i, want)
		}
		records.Next()
	}
	if records.Valid() {
		t.Fatalf("%s has a name that got no vote", m.Peer.ID)
	}
}

// load votes for random names, and counts the acknowledged votes.
type load struct {
	votes   []atomic.Uint64
	total   atomic.Int64
	isOver  atomic.Bool
	callers sync.WaitGroup
}

func startLoad(t *testing.T, through []member) *load {
	l := &load{votes: make([]atomic.Uint64, *databaseMiB*namesPerMiB)}
	t.Cleanup(l.finish)
	for caller := range 2 * len(through) {
		l.callers.Go(func() {
			for i, tick := 0, time.Tick(40*time.Millisecond); !l.isOver.Load(); i++ {
				name := rand.N(len(l.votes))
				if err := through[caller/2].insist(t.Context(), fmt.Sprintf("/vote/%d/%d-%d", name, caller, i)); err != nil {
					t.Error(err)
					return
				}
				l.votes[name].Add(1)
				l.total.Add(1)
				<-tick
			}
		})
	}
	return l
}

// awaitMore waits for enough votes that the members take a snapshot.
func (l *load) awaitMore(t *testing.T) {
	t.Helper()
	want := l.total.Load() + 100
	must(t, retry(t.Context(), func(context.Context) error {
		if l.total.Load() < want {
			return errors.New("the group accepts no votes")
		}
		return nil
	}))
}

// finish waits until every vote that was sent is acknowledged.
func (l *load) finish() {
	l.isOver.Store(true)
	l.callers.Wait()
}
