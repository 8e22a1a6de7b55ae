package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the rows of package node.

// resultFunc returns the result of a command.
type resultFunc func(raft.Index) any

type receipt struct {
	ID      int64
	Owner   string
	Balance int64
	Tags    []string
}

func countResult(i raft.Index) any  { return int64(i) }
func structResult(i raft.Index) any { return receipt{int64(i), "ann", 30, []string{"a", "b"}} }

func writes(n *node.Node, count int, cmd []byte) load {
	return callers(count, func(_, _ int) { must(n.Apply(ctx, cmd)) })
}

func plainWrites(count int) (feature, baseline load) {
	return writes(leaderOf(3, newCounter), count, command), hashicorpWrites(upstream, count, command)
}

func plainReads(count int) (feature, baseline load) {
	n := leaderOf(3, newCounter)
	return callers(count, func(_, _ int) { must(n.Read(ctx)) }), hashicorpReads(upstream, count)
}

func largeWrites(kibibytes int) (feature, baseline load) {
	cmd := make([]byte, kibibytes<<10)
	return writes(leaderOf(3, newCounter), 4, cmd), hashicorpWrites(upstream, 4, cmd)
}

// waitingWrites has room for 64 of its commands.
func waitingWrites(count int) (feature, baseline load) {
	n, cmd := leaderOf(3, newCounter), make([]byte, 255<<10)
	write := func(_, _ int) {
		limited, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		must(n.Apply(limited, cmd))
	}
	return callers(count, write), callers(busy, write)
}

func followerWrites(count int) (feature, baseline load) {
	members := start(3, newCounter)
	return writes(members[1], count, command), writes(members[0], count, command)
}

func keyedWrites(r resultFunc) func(int) (feature, baseline load) {
	return func(count int) (feature, baseline load) {
		n := leaderOf(3, blank{result: r}.machine)
		return callers(count, func(_, i int) {
			must(n.Apply(ctx, command, node.OnceByKey(strconv.Itoa(i), time.Now().Add(time.Minute))))
		}), writes(n, count, command)
	}
}

func sessionWrites(count int) (feature, baseline load) {
	n := leaderOf(3, blank{result: structResult}.machine)
	sessions := make([]*node.Session, count)
	for i := range sessions {
		sessions[i] = must(n.NewSession(ctx))
	}
	return callers(count, func(caller, _ int) { must(sessions[caller].Apply(ctx, command)) }), writes(n, count, command)
}

// submitFunc is Node.SubmitWait or Session.Submit.
type submitFunc func(context.Context, []byte, func(node.Result, error), ...node.ApplyOption)

// pipelinedWrites sends commands from one goroutine of a member. Member 0 leads.
func pipelinedWrites(member int) func(int) (feature, baseline load) {
	return func(bytes int) (feature, baseline load) {
		n, cmd := start(3, newCounter)[member], make([]byte, bytes)
		// Look the method up, so that this file also compiles with an earlier release.
		session := any(must(n.NewSession(ctx))).(interface {
			Submit(context.Context, []byte, func(node.Result, error), ...node.ApplyOption)
		})
		return submitted(session.Submit, cmd), submitted(n.SubmitWait, cmd)
	}
}

func submitted(submit submitFunc, cmd []byte) load {
	return func(n int) int {
		n = max(n, 10_000) // so that the pipeline is full for most of the time
		var pending sync.WaitGroup
		pending.Add(n)
		done := func(_ node.Result, err error) {
			check(err)
			pending.Done()
		}
		for range n {
			submit(ctx, cmd, done)
		}
		pending.Wait()
		return n
	}
}

func followedWrites(readers int) (feature, baseline load) {
	n := leaderOf(1, newCounter)
	next := must(n.Apply(ctx, command)).Index + 1
	var got sync.WaitGroup
	for range readers {
		go func() {
			for _, err := range n.FollowLog(ctx, next) {
				check(err)
				got.Done()
			}
		}()
	}
	return delivered(&got, readers, func(int) { must(n.Apply(ctx, command)) }), writes(leaderOf(1, newCounter), 1, command)
}

// logPages counts ten entries as one operation.
func logPages(entries int) (feature, baseline load) {
	n := leaderOf(1, newCounter)
	first := must(n.Apply(ctx, command)).Index
	writes(n, busy, command)(entries)
	read := func(from raft.Index, left int) {
		for _, err := range n.ReadLog(ctx, from) {
			check(err)
			left--
			if left == 0 {
				return
			}
		}
	}
	pages := max(entries/10, 1)
	return callers(1, func(_, i int) { read(first+raft.Index(i*7919%entries), 10) }),
		counting(pages, callers(1, func(_, _ int) { read(first, 10*pages) }))
}

// backedUp returns a member with the given state, the name of its backup, and a load that copies that backup.
func backedUp(state fsm.StateMachine) (n *node.Node, backup string, copies load) {
	n, backup = leaderOf(1, func() fsm.StateMachine { return state }), filepath.Join(newDir(), "backup")
	backUp(n, backup)
	return n, backup, callers(1, func(_, _ int) {
		from, to := must(os.Open(backup)), must(os.Create(backup+".copy"))
		// Hide the files' own methods, with which the kernel would copy them.
		must(io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{from}))
		check(from.Close())
		check(to.Close())
	})
}

func backUp(n *node.Node, name string) {
	must(n.Apply(ctx, command)) // so that the backup needs a new snapshot
	f := must(os.Create(name))
	must(n.Backup(ctx, f))
	check(f.Close())
}

func backups(mebibytes int) (feature, baseline load) {
	n, backup, copies := backedUp(blank{countResult, mebibytes})
	return callers(1, func(_, _ int) { backUp(n, backup) }), copies
}

// checking is a state machine that can check a backup, so that a restore needs no snapshot for its trial.
type checking struct{ blank }

func (c checking) CheckBackup(r fsm.SnapshotReader) error { return c.Restore(r) }

func restores(mebibytes int) (feature, baseline load) {
	return restoresInto(blank{countResult, mebibytes})
}

func checkedRestores(mebibytes int) (feature, baseline load) {
	return restoresInto(checking{blank{countResult, mebibytes}})
}

func restoresInto(state fsm.StateMachine) (feature, baseline load) {
	n, backup, copies := backedUp(state)
	return callers(1, func(_, _ int) {
		f := must(os.Open(backup))
		check(n.Restore(ctx, f))
		check(f.Close())
	}), copies
}

// hostWrites has one caller, which writes to each group in turn, on that group's leader.
func hostWrites(groups int) (feature, baseline load) {
	peers, links := listen(3)
	members := map[raft.PeerID][]*node.Node{}
	for i, p := range peers {
		h := must(node.NewHost(node.HostOptions{ID: p.ID, Dir: newDir(), Transport: links[i], Logger: quiet, ElectionTimeout: patience}))
		for g := range groups {
			members[p.ID] = append(members[p.ID], must(h.Start(node.Options{
				Group: raft.GroupID(fmt.Sprint("g", g)), Peers: peers, Bootstrap: node.BootstrapIfEmpty, StateMachine: newCounter(),
			})))
		}
	}
	var leaders []*node.Node
	for g, n := range members[peers[0].ID] {
		must(n.Apply(ctx, command))
		leaders = append(leaders, members[must(n.WaitLeader(ctx)).ID][g])
	}
	return callers(1, func(_, i int) { must(leaders[i%groups].Apply(ctx, command)) }), writes(leaderOf(3, newCounter), 1, command)
}
