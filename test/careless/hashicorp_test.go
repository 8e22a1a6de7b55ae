package careless

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	bolt "github.com/hashicorp/raft-boltdb/v2"

	hashicorp "github.com/jraft-go/jraft/contrib/hashicorp/raft"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
)

// This file has the columns of a program that was written for hashicorp/raft, with the usual stores and transport.

type hashicorpProgram struct {
	// member serves the backups, and the health report.
	member
	raft  *hashicorp.Raft
	state *marksFSM
	link  *hashicorp.NetworkTransport
	store *bolt.BoltStore
}

// startHashicorp runs a program that calls BootstrapCluster only if the operator asks for that.
func startHashicorp(m *machine, _ transport.Transport, why occasion) (program, error) {
	return runHashicorp(m, why == founding && m == m.machines[0])
}

// startBootstrappingHashicorp runs a program that calls BootstrapCluster at every start, and ignores ErrCantBootstrap.
func startBootstrappingHashicorp(m *machine, _ transport.Transport, _ occasion) (program, error) {
	return runHashicorp(m, slices.Index(m.machines, m) < voters)
}

func runHashicorp(m *machine, bootstraps bool) (program, error) {
	logs := filepath.Join(m.dir, "log")
	m.must(os.MkdirAll(logs, 0o700))
	store, err := bolt.New(bolt.Options{Path: filepath.Join(logs, "raft.db"), NoSync: true})
	m.must(err)
	config := hashicorp.DefaultConfig()
	config.LocalID, config.LogOutput, config.LogLevel = hashicorp.ServerID(m.id), warnings{m}, "warn"
	snapshots, err := hashicorp.NewFileSnapshotStore(m.dir, 2, io.Discard)
	m.must(err)
	p := &hashicorpProgram{state: &marksFSM{}, store: store}
	p.link = hashicorp.NewNetworkTransport(streamLayer{m.net.Listen(m.addr), m.dial}, 3, patience, nil)
	if p.raft, err = hashicorp.NewRaft(config, p.state, store, store, snapshots, p.link); err != nil {
		return nil, errors.Join(err, p.link.Close(), store.Close())
	}
	if bootstraps {
		var first hashicorp.Configuration
		for _, peer := range m.peers() {
			first.Servers = append(first.Servers, hashicorp.Server{ID: hashicorp.ServerID(peer.ID), Address: hashicorp.ServerAddress(peer.Addr)})
		}
		m.Note("%v calls BootstrapCluster: %v", m, p.raft.BootstrapCluster(first).Error())
	}
	p.member = memberOf(p.raft.Node())
	return p, nil
}

// warnings passes the lines of hashicorp's logger on to the machine's.
type warnings struct{ machine *machine }

func (w warnings) Write(line []byte) (int, error) {
	w.machine.logger.Warn(string(bytes.TrimSpace(line)))
	return len(line), nil
}

type streamLayer struct {
	net.Listener
	dial dialer
}

func (s streamLayer) Dial(to hashicorp.ServerAddress, _ time.Duration) (net.Conn, error) {
	return s.dial(context.Background(), string(to))
}

// write goes through the member, because hashicorp/raft leaves it to the program to forward a command to the leader.
func (p *hashicorpProgram) write(ctx context.Context, i table.Item) error {
	_, err := p.raft.Node().Apply(ctx, []byte(i.Mark))
	return err
}

// read is that of hashicorp/raft on the leader. Elsewhere it uses the member, instead of forwarding the request.
func (p *hashicorpProgram) read(ctx context.Context) (_ []string, err error) {
	if err = p.raft.VerifyLeader().Error(); errors.Is(err, hashicorp.ErrNotLeader) {
		_, err = p.raft.Node().Read(ctx)
	}
	return p.state.all(), err
}

func (p *hashicorpProgram) remove(ctx context.Context, id raft.PeerID) error {
	if p.raft.State() != hashicorp.Leader {
		return p.member.remove(ctx, id)
	}
	return p.raft.RemoveServer(hashicorp.ServerID(id), 0, patience).Error()
}

func (p *hashicorpProgram) stop(context.Context) error {
	return errors.Join(p.link.Close(), p.raft.Shutdown().Error(), p.store.Close())
}

// marksFSM is a state machine of hashicorp/raft whose commands are marks.
type marksFSM struct {
	mu    sync.Mutex
	marks []string
}

func (f *marksFSM) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.marks)
}

func (f *marksFSM) Apply(l *hashicorp.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.marks = append(f.marks, string(l.Data))
	return nil
}

func (f *marksFSM) Snapshot() (hashicorp.FSMSnapshot, error) { return marksSnapshot(f.all()), nil }

func (f *marksFSM) Restore(r io.ReadCloser) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.marks = nil
	if err := json.NewDecoder(r).Decode(&f.marks); err != nil {
		return fmt.Errorf("decode the marks: %w", err)
	}
	return nil
}

type marksSnapshot []string

func (s marksSnapshot) Persist(sink hashicorp.SnapshotSink) error {
	return json.NewEncoder(sink).Encode(s)
}
func (marksSnapshot) Release() {}
