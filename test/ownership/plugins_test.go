package ownership

import (
	"fmt"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// This file has a state machine, stores and a transport that overwrite their arguments once they have used them.

// counter counts the commands.
type counter struct {
	*owner
	total atomic.Int64
}

func (c *counter) Apply(raft.Entry) any { return c.total.Add(1) }

func (c *counter) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		b.SetResult(i, c.Apply(e))
	}
	c.take("fsm.BatchApplier.ApplyBatch", b)
	return nil
}

func (c *counter) Snapshot() (fsm.Saver, error) {
	return fsm.Bytes(fmt.Append(nil, c.total.Load())), nil
}
func (c *counter) Digest() (fsm.Saver, error) { return c.Snapshot() }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	for range 2 {
		c.take("fsm.SnapshotReader.Meta", r.Meta())
		c.take("fsm.SnapshotReader.Files", r.Files())
	}
	var total int64
	_, err := fmt.Fscan(r, &total)
	c.total.Store(total)
	return err
}

func (c *counter) OnConfiguration(conf raft.Configuration) {
	c.take("fsm.ConfigurationWatcher.OnConfiguration", conf)
}

type ownLog struct {
	logmanager.Store
	*owner
}

func (s ownLog) Write(batch []logmanager.Write) error {
	defer s.take("logmanager.Store.Write", batch)
	return s.Store.Write(batch)
}

type ownSnapshots struct {
	snapshot.Store
	*owner
}

func (s ownSnapshots) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	defer s.take("snapshot.Store.Create", meta)
	return s.Store.Create(meta)
}

func (s ownSnapshots) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	defer s.take("snapshot.Store.Install", meta)
	return s.Store.Install(meta)
}

func (s ownSnapshots) Open(last raft.LogID) (snapshot.Reader, error) {
	r, err := s.Store.Open(last)
	if err != nil {
		return nil, err
	}
	return keepingReader{r, r.Meta()}, nil
}

// keepingReader returns the same metadata each time, as a simple store would.
type keepingReader struct {
	snapshot.Reader
	meta raft.SnapshotMeta
}

func (r keepingReader) Meta() raft.SnapshotMeta { return r.meta }

type ownTransport struct {
	transport.Transport
	*owner
}

func (t ownTransport) Send(addr string, msgs []raft.Message) {
	t.Transport.Send(addr, msgs)
	t.take("transport.Transport.Send", msgs)
}

func (t ownTransport) KeepConnected(_ raft.GroupID, peers []raft.Peer) {
	t.take("transport.Connector.KeepConnected", peers)
}
