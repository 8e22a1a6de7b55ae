package enumerate

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

const (
	cluster = "c"
	group   = raft.GroupID("g")
)

// content is what a member must have: its whole log from entry 1 on, in entries or in a snapshot,
// and its term and vote.
type content struct {
	hard raft.HardState
	log  []raft.Entry
}

func (c *content) id(i raft.Index) raft.LogID {
	if i == 0 {
		return raft.LogID{}
	}
	return c.log[i-1].ID()
}

func (c *content) last() raft.Index { return raft.Index(len(c.log)) }

// state returns the state of a state machine that has applied the entries up to i. It is different
// for every log, and takes a few sectors.
func (c *content) state(i raft.Index) []byte {
	s := make([]byte, 0, 1200)
	for _, e := range c.log[:i] {
		s = fmt.Appendf(s, "%d ", e.Term)
	}
	return append(s, make([]byte, 1200-len(s))...)
}

// disk is what a member opens when it starts.
type disk struct {
	log       *logmanager.Segments
	snapshots *snapshot.Files
	tail      *logmanager.LogManager
	newest    raft.SnapshotMeta
}

func snapshots(files vfs.FS, dir string) (*snapshot.Files, error) {
	return snapshot.Open(files, dir, snapshot.Options{Cluster: cluster, Group: group, Peer: "p1"})
}

// start opens log and snapshots like a member. All snapshots must be sound, because no loss of
// power damages one.
func start(files vfs.FS) (*disk, error) {
	d, err := &disk{}, error(nil)
	d.log, err = logmanager.OpenSegments(files, "d/log", logmanager.SegmentOptions{Cluster: cluster,
		Peer: "p1", Salt: 1, FirstSegmentBytes: 2048, MaxSegmentBytes: 4096})
	if err != nil {
		return nil, err
	}
	if d.snapshots, err = snapshots(files, "d/snapshot"); err != nil {
		return nil, err
	}
	if err = errors.Join(d.snapshots.Problems()...); err != nil {
		return nil, err
	}
	for _, meta := range d.snapshots.All() {
		if err := d.snapshots.Verify(meta.Last); err != nil {
			return nil, err
		}
	}
	d.newest, _ = d.snapshots.Newest()
	stored, err := d.log.Load(group)
	if err == nil {
		d.tail, err = logmanager.New(stored, d.newest, 1<<20)
	}
	return d, err
}

// differs returns how the member differs from c, or "".
func (d *disk) differs(c *content) string {
	if got := d.tail.HardState(); got != c.hard {
		return fmt.Sprintf("the hard state is %v, not %v", got, c.hard)
	}
	if got := d.tail.Last(); got != c.id(c.last()) {
		return fmt.Sprintf("the log ends at %v, not %v", got, c.id(c.last()))
	}
	covered := d.newest.Last
	if covered.Index > c.last() || covered != c.id(covered.Index) ||
		d.tail.First() > covered.Index+1 {
		return fmt.Sprintf("the snapshot ends at %v, the log begins at %d", covered, d.tail.First())
	}
	if covered.Index > 0 {
		r, err := d.snapshots.Open(covered)
		if err != nil {
			return err.Error()
		}
		state, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil || !slices.Equal(state, c.state(covered.Index)) {
			return fmt.Sprintf("snapshot %v has the wrong state (error: %v)", covered, err)
		}
	}
	for i := d.tail.First(); i <= d.tail.Last().Index; i++ {
		e, err := d.log.Read(group, i, i, 1, nil)
		if err != nil || len(e) != 1 ||
			!slices.Equal(e[0].AppendFrame(nil), c.log[i-1].AppendFrame(nil)) {
			return fmt.Sprintf("entry %d differs (error: %v)", i, err)
		}
	}
	return ""
}

// write carries out the tail's write.
func (d *disk) write() error {
	var w logmanager.Write
	if !d.tail.TakeWrite(&w) {
		return nil
	}
	w.Group = group
	if err := d.log.Write([]logmanager.Write{w}); err != nil {
		return err
	}
	d.tail.Written(w.Seq)
	return nil
}

// tidy removes what is no longer needed.
func (d *disk) tidy() error { return errors.Join(d.snapshots.Collect(0), d.log.Prepare()) }

func source() *rand.Rand { return rand.New(rand.NewPCG(1, 1)) }

func entry(term raft.Term, i raft.Index, size int) raft.Entry {
	data := slices.Repeat([]byte{byte(term)<<4 | byte(i)}, size)
	e, _ := raft.MakeEntry(nil, term, i, raft.EntryCommand, data)
	return e
}

func configuration() raft.Configuration {
	return raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: "p1", Addr: "a:1"}}}
}
