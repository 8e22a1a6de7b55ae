//go:build unix

package chaos

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Members is what a process with a node.Host serves to the test. It has the methods of [Member], so
// the same faults apply. A register belongs to the group Key modulo the number of groups.
type Members struct {
	host     *node.Host
	settings Settings
	groups   []atomic.Pointer[Member]
}

func groupID(i int) raft.GroupID { return raft.GroupID(fmt.Sprint("g", i)) }

// hasLeases says which groups use lease reads.
func hasLeases(group int) bool { return group%3 == 1 }

func (m *Members) Start(s Settings, listening *string) error {
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	t, err := listen(s, logger, nil)
	if err != nil {
		return err
	}
	*listening, m.settings, m.groups = t.Addr(), s, make([]atomic.Pointer[Member], s.Groups)
	m.host, err = node.NewHost(node.HostOptions{ID: s.Self.ID, Cluster: cluster, Dir: s.Dir,
		Transport: t, Logger: logger, ElectionTimeout: electionTimeout})
	for i := 0; i < s.Groups && err == nil; i++ {
		err = m.StartGroup(i, nil)
	}
	m.settings.Founded = true
	return err
}

func (m *Members) StartGroup(i int, _ *None) (err error) {
	member := &Member{state: registers{values: map[int]int64{}}}
	o := node.Options{Group: groupID(i), Peers: m.settings.Peers, StateMachine: &member.state,
		FollowerCommit: i%3 == 2,
		LeaseReads:     hasLeases(i), Snapshot: node.SnapshotPolicy{Entries: 20, TrailingEntries: 5}}
	if !m.settings.Founded {
		o.Bootstrap = node.BootstrapIfEmpty
	}
	if member.node, err = m.host.Start(o); err == nil {
		m.groups[i].Store(member)
	}
	return err
}

func (m *Members) StopGroup(i int, _ *None) error {
	return m.groups[i].Load().node.Stop(context.Background())
}

func (m *Members) RemoveGroup(i int, _ *None) error {
	return m.host.Remove(context.Background(), groupID(i))
}

// each calls f for all groups at once.
func (m *Members) each(f func(int, *Member) error) error {
	errs := make([]error, len(m.groups))
	var wg sync.WaitGroup
	for i := range m.groups {
		wg.Go(func() { errs[i] = f(i, m.groups[i].Load()) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (m *Members) Call(c Call, a *Answer) error {
	return m.groups[c.Key%len(m.groups)].Load().Call(c, a)
}

func (m *Members) Replace(c raft.Configuration, _ *None) error {
	return m.each(func(_ int, member *Member) error { return member.Replace(c, nil) })
}

// Restore gives the groups that this process leads all their voters back.
func (m *Members) Restore(None, *None) error {
	return m.each(func(_ int, member *Member) error {
		s, peers := member.node.Status(), m.settings.Peers
		if s.Role != node.Leader || len(s.Configuration.Voters) == len(peers) {
			return nil
		}
		return member.Replace(raft.Configuration{Voters: peers}, nil)
	})
}

func (m *Members) Transfer(to raft.PeerID, _ *None) error {
	return m.each(func(_ int, member *Member) error { return member.Transfer(to, new(raft.PeerID)) })
}

func (m *Members) State(_ None, values *map[int]int64) error {
	parts := make([]map[int]int64, len(m.groups))
	err := m.each(func(i int, member *Member) error { return member.State(None{}, &parts[i]) })
	for _, part := range parts {
		maps.Copy(*values, part)
	}
	return err
}

// Statuses returns the status of each group, and wakes none.
func (m *Members) Statuses(_ None, out *[]Status) error {
	*out = make([]Status, len(m.groups))
	return m.each(func(i int, member *Member) error { return member.Status(None{}, &(*out)[i]) })
}

// Status returns that of the last group, with the texts of all.
func (m *Members) Status(_ None, out *Status) error {
	var all []Status
	err := m.Statuses(None{}, &all)
	for _, s := range all {
		s.Text = out.Text + s.Text + "\n"
		*out = s
	}
	return err
}

func (m *Members) Usage(_ None, u *Usage) error { return new(Member).Usage(None{}, u) }
