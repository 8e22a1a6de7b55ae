package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// ResetOption is an option of [Node.ResetPeers] and [Recover].
type ResetOption func(*resetOptions)

type resetOptions struct{ dryRun, force bool }

// DryRun checks whether the reset would be refused, and changes nothing.
func DryRun() ResetOption { return func(o *resetOptions) { o.dryRun = true } }

// Force skips the time for which ResetPeers waits to see whether there is a leader, or another member
// with a longer log. A member that knows a leader still refuses the reset, so stop that leader first.
func Force() ResetOption { return func(o *resetOptions) { o.force = true } }

// ResetPeers makes voters the only members of the group, without the consent of a quorum. It is
// UNSAFE, and meant for a group that has lost its quorum forever. Committed commands that are
// missing from this member's log are lost. If the other members can still form a quorum, the group
// splits in two until they reach this member; then they stop.
//
// Call it on the surviving member with the longest log. [Recover] says which log wins, also after several recoveries.
//
// The argument voters must contain this member, with a priority that lets it lead. The next election waits for all new
// voters. If one is silent, a majority of them is enough after four election timeouts, so name only members that are running
// and add the others later. If a majority of the old voters runs, a new voter with a longer log may be elected
// instead, which undoes the reset. A witness can be neither this member nor one of the voters.
// Read https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#the-quorum-is-lost first.
//
// ResetPeers first waits for two election timeouts, unless [Force] is given. If this member then knows a leader, the
// error is [raft.ErrQuorumAvailable]: use [Node.ChangePeers]. Unusable voters cause [raft.ErrBadConfiguration]. So
// does a running witness whose log is longer than this member's, because only "raftctl dir recover" can keep its
// entries. ResetPeers waits for a silent witness until about ten election timeouts after the loss of the leader.
//
// ResetPeers also asks the new voters and all former members for their last entries, for up to two election timeouts. If
// one has a longer log, the error is [raft.ErrBadConfiguration], and names the member on which to call it instead.
// A former member that is among the new voters, and does not answer, causes the same error. So does a member that has had a
// leader under another recovery than this one, because the terms of such logs can't be compared.
//
// When ResetPeers returns nil, the new configuration is on this member's disk, and the file audit.log in Options.Dir
// describes the old one.
func (n *Node) ResetPeers(ctx context.Context, voters []raft.Peer, opts ...ResetOption) error {
	o, err := collect(opts)
	if err != nil {
		return n.wrap("reset peers", raft.NotAppended, err)
	}
	if err := n.checkNoWitness(voters); err != nil {
		return n.wrap("reset peers", raft.NotAppended, err)
	}
	next := raft.Configuration{Voters: slices.Clone(voters)}
	err = next.Validate()
	if p, voter := next.Peer(n.opts.ID); err == nil && (!voter || p.Priority == raft.NeverLeader) {
		err = fmt.Errorf("%s, where ResetPeers was called, must be a voter that may lead", n.opts.ID)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	} else if err = n.checkNewPeers(voters); err == nil && !o.force {
		err = n.checkReset(ctx, next.Voters)
	}
	if err != nil {
		return n.wrap("reset peers", raft.NotAppended, err)
	}
	return n.replica.Requests.ResetPeers(ctx, next, o.dryRun)
}

// checkReset returns an error if the group has a leader, or if a forced recovery may lose writes that a survivor has.
func (n *Node) checkReset(ctx context.Context, voters []raft.Peer) error {
	if err := n.replica.Requests.AskSurvivors(voters); err != nil {
		return err
	}
	if err := n.replica.Requests.CheckNoLeader(ctx); err != nil {
		return err
	}
	if err := n.replica.Requests.CheckWitnessNotAhead(ctx); err != nil {
		return err
	}
	return n.replica.Requests.CheckSurvivorsNotAhead(ctx, voters)
}

// checkNoWitness returns an error if this member or one of the new voters of a forced recovery is a witness.
func (n *Node) checkNoWitness(voters []raft.Peer) error {
	if n.opts.Witness {
		return fmt.Errorf("%w: %s is a witness, and has no state; reset the peers on a full member. "+
			"To keep the witness's entries, use raftctl dir recover instead",
			raft.ErrBadConfiguration, n.opts.ID)
	}
	return message.CheckNoWitness(&n.replica.View().Configuration, voters)
}

// recoverElsewhere is the advice for a member whose stores [Recover] can't open.
const recoverElsewhere = `start the member and call Node.ResetPeers, or use "raftctl dir recover"`

// Recover does what [Node.ResetPeers] does, with the same risks, for a member that is not running.
// Dir is its data directory. Start the member afterwards as usual. Recover reads no other directory. If a witness has
// survived, use "raftctl dir recover", which also keeps the entries of the witness.
//
// Recover the directory with the longest log, and start the other survivors unchanged. Compare the last
// entries that "raftctl dir status" shows, first by term and then by index. If two logs have had leaders under different
// recoveries, their terms are random: read both with "raftctl dir log".
// A new voter with a longer log refuses the recovery, and the health of the recovered member says so. If that voter starts
// only after the election, the group continues without its commands. It then stays out until you empty its directory.
// But if its last entry has no higher index than the log that was recovered last, the leader's snapshot can replace them.
//
// If you recover each survivor with the same voters, as with the peers.json of hashicorp/raft, the longest log of those that run
// wins. A majority of the voters waits four election timeouts for the others, so start the longest log first. Once the group has
// committed, a survivor that starts later never wins, even with a longer log.
//
// A member also stays out of a group that may lack the commands which it has stored since another recovery.
//
// Recover works only on the default stores. For a member with Options.Store or Options.Snapshots, use [Node.ResetPeers], or
// "raftctl dir recover", which also opens a bbolt log, and stores outside dir.
//
// Recover first copies the log to a directory recover-<time> in dir, and describes what it did in
// the file audit.log there. Each line of that file is a JSON object with the fields time, what, stage (begin, done or
// failed), cluster, group, peer, term, last, before, after, copy and error. Recover returns the new configuration.
// With [DryRun] it changes nothing; [Force] has no effect.
//
// The error wraps [raft.ErrBadConfiguration] if voters are unusable, [raft.ErrCorrupt] if the log is damaged, or
// [fs.ErrNotExist] if dir holds no log. If another process uses dir, the error names that process.
func Recover(dir string, voters []raft.Peer, opts ...ResetOption) (raft.Configuration, error) {
	o, err := collect(opts)
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("raft: recover: %w", err)
	}
	next, err := datadir.Dir{Path: dir}.Recover(nil, slices.Clone(voters), o.dryRun)
	if datadir.CantOpenLog(err) {
		err = fmt.Errorf("%w; %s", err, recoverElsewhere)
	} else if errors.Is(err, fs.ErrNotExist) || errors.Is(err, raft.ErrCorrupt) {
		err = fmt.Errorf("%w. If the member has Options.Store or Options.Snapshots, its data may be intact; %s", err, recoverElsewhere)
	}
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("raft: recover: %w", err)
	}
	return next, nil
}
