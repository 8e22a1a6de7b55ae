package catalogue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// anyCommand counts a key, deletes one, lists the keys, or is refused.
func anyCommand(r *rand.Rand) string {
	return fmt.Sprint([]string{"add", "add", "add", "add", "delete", "list", "nonsense"}[r.IntN(7)], " ", r.IntN(6))
}

// table is where a style keeps the counts. A count of 0 deletes its key.
type table interface {
	get(key string) int64
	set(key string, count int64)
	all() counts
}

// counts is the simplest table.
type counts map[string]int64

func (c counts) get(key string) int64 { return c[key] }
func (c counts) all() counts          { return maps.Clone(c) }

func (c counts) set(key string, count int64) {
	c[key] = count
	if count == 0 {
		delete(c, key)
	}
}

// rules carries out the commands for every style, with the planted bug. It panics if a promise of package fsm is broken.
type rules struct {
	bug bug
	// index and now are those of the last entry or snapshot.
	index raft.Index
	now   time.Time
	// The following fields are not saved, and only bugs use them.
	lastKey string
	applies int
	listed  [1]string
}

var (
	global atomic.Int64
	// realNow stands for the clock of a database that is written in C.
	realNow = time.Now()
	// awaited is the node for which the bug waitsForNode waits. Without one, the bug waits for a channel.
	awaited atomic.Pointer[node.Node]
)

// receipt is a result that encoding/gob can't store.
type receipt struct{ count int64 }

func (r *rules) advance(index raft.Index, now time.Time) {
	if index <= r.index || now.Before(r.now) {
		panic(fmt.Sprintf("entry %d at %v follows entry %d at %v", index, now, r.index, r.now))
	}
	r.index, r.now = index, now
}

// apply applies the command of a plain state machine.
func (r *rules) apply(t table, e raft.Entry) any {
	r.advance(e.Index, e.Time)
	r.applies++
	count, keys, err := r.run(t, e.Time, string(e.Data))
	if r.bug == changesEntry {
		e.Data[0] = '-'
	}
	switch {
	case err != nil:
		return err
	case r.bug == unrepeatable:
		return receipt{count}
	case r.bug == changesResult:
		r.listed[0] = keys
		return r.listed[:]
	case keys != "":
		return keys
	}
	return count
}

func (r *rules) run(t table, now time.Time, command string) (count int64, keys string, err error) {
	verb, key, _ := strings.Cut(command, " ")
	switch verb {
	case "add":
		count = t.get(key) + r.step(now, key)
		t.set(key, count)
		if r.bug == readsRealDate {
			t.set(realNow.Format(time.DateOnly), 1)
		}
		if r.bug == miscounts && count == 2 {
			count = -count
		}
		return count, "", nil
	case "delete":
		t.set(key, 0)
		return 0, "", nil
	case "list":
		if r.bug == waitsForNode {
			wait()
		}
		all := slices.Collect(maps.Keys(t.all()))
		if r.bug != listsMapOrder {
			slices.Sort(all)
		}
		return 0, fmt.Sprint(all), nil
	}
	return 0, "", errors.New("unknown command")
}

// step returns by how much a count grows.
func (r *rules) step(now time.Time, key string) int64 {
	switch r.bug {
	case readsClock:
		return time.Now().Unix()
	case expiresSoon:
		if time.Since(now) > time.Second {
			return 2
		}
	case expiresLate:
		if time.Since(now) > 30*24*time.Hour {
			return 2
		}
	case readsZone:
		return int64(1 + time.Unix(now.Unix(), 0).Minute())
	case drawsNumber:
		return 1 + rand.Int64N(100)
	case sharesGlobal:
		return global.Add(1)
	case omitsField:
		before := r.lastKey
		r.lastKey = key
		return int64(1 + len(before))
	}
	return 1
}

func wait() {
	n := awaited.Load()
	if n == nil {
		select {}
	}
	_, _ = n.Apply(context.Background(), []byte("add 1"))
}

// applyBatch applies the commands of a batch in turn.
func (r *rules) applyBatch(t table, b *fsm.Batch) {
	for i, e := range b.Entries {
		b.SetResult(i, r.apply(t, e))
	}
	if r.bug == dependsOnBatch {
		t.set("batches", t.get("batches")+1)
	}
}

// encode writes one line for each count.
func (r *rules) encode(c counts) []byte {
	var b bytes.Buffer
	keys := slices.Collect(maps.Keys(c))
	if r.bug != savesMapOrder {
		slices.Sort(keys)
	}
	for _, key := range keys {
		fmt.Fprintln(&b, key, c[key])
	}
	switch r.bug {
	case savesClock:
		fmt.Fprintln(&b, "#", time.Now().Unix())
	case savesNumber:
		fmt.Fprintln(&b, "#", rand.Int64())
	}
	return b.Bytes()
}

// decode reads the lines of [rules.encode].
func decode(from io.Reader) (counts, error) {
	text, err := io.ReadAll(from)
	c := counts{}
	for line := range strings.Lines(string(text)) {
		var key string
		var count int64
		_, lineErr := fmt.Sscan(line, &key, &count)
		c[key], err = count, errors.Join(err, lineErr)
	}
	delete(c, "#")
	return c, err
}

// restore replaces the content of a table with that of a snapshot.
func (r *rules) restore(t table, saved counts, meta raft.SnapshotMeta) {
	r.advance(meta.Last.Index, meta.Time)
	r.lastKey = ""
	if r.bug != keepsOldState {
		for key := range t.all() {
			t.set(key, 0)
		}
	}
	for key, count := range saved {
		t.set(key, count)
	}
}

// saver is an fsm.Saver that is made of two functions. The function release may be nil.
type saver struct {
	save       func(w fsm.SnapshotWriter) error
	release    func()
	isReleased bool
}

func (s *saver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	if s.isReleased {
		panic("Save follows Release")
	}
	return s.save(w)
}

func (s *saver) Release() {
	if s.isReleased {
		panic("Release is called twice")
	}
	s.isReleased = true
	if s.release != nil {
		s.release()
	}
}

// linesOf returns a Saver that encodes what read returns when Save is called.
func (r *rules) linesOf(read func() counts, release func()) fsm.Saver {
	return &saver{release: release, save: func(w fsm.SnapshotWriter) error {
		_, err := w.Write(r.encode(read()))
		return err
	}}
}

// digest returns the digest of a state.
func (r *rules) digest(c counts) (fsm.Saver, error) {
	if r.bug == digestsLocal {
		return fsm.Bytes(fmt.Sprint(c, r.applies)), nil
	}
	return fsm.Bytes(fmt.Sprint(c)), nil
}
