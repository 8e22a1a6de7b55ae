package witness

import (
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Member is all that a [Keeper] needs of the member in which it runs. It has no way to change the member's role.
type Member interface {
	// Log returns the member's log, which the keeper only reads.
	Log() *raftlog.Log
	// Follows reports whether another member is known to lead.
	Follows() bool
	// Address returns the address of a member, if it is known.
	Address(id raft.PeerID) (string, bool)
	// Send sends a message in the current term.
	Send(to raft.PeerID, body raft.Body)
	// Fetch reads entries from the disk, which the member then passes to [Keeper.RelayBatch].
	Fetch(peer raft.PeerID, lo, hi raft.Index, maxBytes int)
	// Compact is called when [Keeper.Compactable] has risen.
	Compact()
}

// Options are the settings of a [Keeper].
type Options struct {
	ID raft.PeerID
	// Relays is set if this member is a witness, which relays entries and saves a [Checkpoint].
	Relays bool
	Limits replicator.Limits
	// Saved is the last checkpoint from before the start, or zero.
	Saved Checkpoint
}

// Keeper knows which entries a witness must keep for the full voters.
type Keeper struct {
	o Options
	// droppable is the index up to which the witness may discard its log. A non-witness stores the highest such index
	// that it has sent as leader.
	droppable raft.Index
	// committedAtElection is the commit index that this witness had when it last became the leader.
	committedAtElection raft.Index

	// The state of the relaying is not stored on disk: after a restart, the witness polls the voters again.
	stall stall
	// voters has a record for each full voter that has answered this witness.
	voters []relayed
}

// New returns the keeper of a member that starts.
func New(o Options) Keeper { return Keeper{o: o} }

// Compactable returns the index up to which the witness has learned, since its start, that it may discard its log.
func (k *Keeper) Compactable() raft.Index { return k.droppable }

// Announce returns the first index that a leader tells the witness to keep, given the one that it has just computed. That
// index never falls, even across terms. The witness may have missed the higher value, which can't be recomputed after a
// voter fails.
func (k *Keeper) Announce(keepFrom raft.Index) raft.Index {
	k.droppable = max(k.droppable, keepFrom-1)
	return k.droppable + 1
}

// OnHeartbeat lets a witness compact the entries before keepFrom, which comes from the leader's heartbeat.
func (k *Keeper) OnHeartbeat(m Member, now, electionTimeout time.Duration, keepFrom raft.Index) {
	k.raise(m, max(keepFrom-1, k.Droppable(m.Log())))
	k.watchStall(m, now, electionTimeout, keepFrom)
}

// raise lets a witness compact the committed entries up to i.
func (k *Keeper) raise(m Member, i raft.Index) {
	i = min(i, m.Log().Commit())
	if i > k.droppable {
		k.droppable = i
		m.Compact()
	}
}

// Elected is called when this member becomes the leader.
func (k *Keeper) Elected(log *raftlog.Log) {
	if k.o.Relays {
		k.committedAtElection = k.knownCommit(log)
	}
}

// CommittedAtElection returns the commit index that this witness had when it last became the leader, or 0.
func (k *Keeper) CommittedAtElection() raft.Index { return k.committedAtElection }

// CaughtUp lets the witness discard its log up to entry i, which a lagging voter has now stored. The entry was
// committed without that voter, so a majority still has it without the witness.
//
// That holds only if the member was already a voter at index i, with the same disk. Joint configurations are excluded,
// because the new voters alone may have committed the entry.
func (k *Keeper) CaughtUp(m Member, id raft.PeerID, incarnation uint64, i raft.Index) {
	log := m.Log()
	then := log.ConfigurationAt(i)
	if i <= log.Commit() && !log.IsLost(then) && !then.Joint() && then.IsVoter(id) && then.Counts(id, incarnation) &&
		log.Configuration().Counts(id, incarnation) {
		k.raise(m, i)
	}
}

// InEveryMajority returns the highest index i such that every majority of the voters includes a non-witness voter with
// reached(id) >= i.
func InEveryMajority(voters []raft.Peer, reached func(raft.PeerID) raft.Index) raft.Index {
	conf := raft.Configuration{Voters: voters}
	return ^ballotbox.Reached(&conf, func(id raft.PeerID) raft.Index {
		if conf.IsWitness(id) {
			return ^raft.Index(0)
		}
		return ^reached(id)
	})
}

// StoredInEveryMajority returns the index up to which a witness may discard its log: the highest committed index that
// some non-witness in every majority has stored. The callback returns a voter's last stored index.
func StoredInEveryMajority(log *raftlog.Log, stored func(raft.PeerID) raft.Index) raft.Index {
	conf := log.Configuration()
	i := min(log.Commit(), InEveryMajority(conf.Voters, stored))
	if conf.Joint() {
		i = min(i, InEveryMajority(conf.Outgoing, stored))
	}
	return i
}

// Checkpoint persists which entries a witness (a voter without a state machine) may discard. Without it, a
// witness that restarts while an ordinary voter is down must keep its whole log. The log could then reach its size
// limit, which stops writes.
//
// The caller saves it about once per election timeout, and passes it to [New] after a
// restart. Saving is asynchronous, because a stale checkpoint only keeps more entries.
type Checkpoint struct {
	// Incarnation is the random ID of the witness's data directory. A checkpoint from another directory is ignored.
	Incarnation uint64
	// Committed identifies a committed entry that is durable in the witness's log.
	Committed raft.LogID
	// Droppable is the last entry that the witness may discard. It is at most Committed.Index.
	Droppable raft.Index
}

// startCheckpoint returns the indexes that this witness saved before restarting. It returns zero if the log has since
// been replaced or overwritten, as in a recovery from a lost quorum.
func (k *Keeper) startCheckpoint(log *raftlog.Log) Checkpoint {
	saved := k.o.Saved
	if term, ok := log.TermAt(saved.Committed.Index); !ok || term != saved.Committed.Term ||
		!message.SameDataDir(log.Incarnation(), saved.Incarnation) {
		return Checkpoint{}
	}
	return saved
}

// knownCommit returns the witness's commit index, or the one that it saved before restarting if that is higher.
func (k *Keeper) knownCommit(log *raftlog.Log) raft.Index {
	return max(log.Commit(), k.startCheckpoint(log).Committed.Index)
}

// Droppable returns the index up to which this witness may discard its log, taking into account the index that it
// saved before restarting.
func (k *Keeper) Droppable(log *raftlog.Log) raft.Index {
	return max(k.droppable, k.startCheckpoint(log).Droppable)
}

// Checkpoint returns the indexes that a witness should save for its next restart. It returns zero if this member is not
// a witness.
func (k *Keeper) Checkpoint(log *raftlog.Log) Checkpoint {
	if !k.o.Relays {
		return Checkpoint{}
	}
	i := min(k.knownCommit(log), log.Durable())
	term, _ := log.TermAt(i)
	return Checkpoint{log.Incarnation(), raft.LogID{Term: term, Index: i}, min(k.Droppable(log), i)}
}
