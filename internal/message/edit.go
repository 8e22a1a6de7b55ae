package message

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// EditKind is what an [Edit] does.
type EditKind uint8

// The kinds of edit. The numbers are part of the wire format.
const (
	EditAdd        EditKind = 1 // add Peers as voters
	EditAddLearner EditKind = 2 // add Peers as learners
	EditRemove     EditKind = 3 // remove members
	EditPromote    EditKind = 4 // make learners voters
	EditDemote     EditKind = 5 // make voters learners
	EditAddr       EditKind = 6 // set the addresses of members
	EditPriority   EditKind = 7 // set the priorities of members
	EditReplace    EditKind = 8 // make Peers the only voters, and Learners the only learners

	editsEnd = 9
)

// Edit is one step of a membership change. A user creates it as a node.Change, and it is sent to the leader in an admin
// request. Its kind determines which fields of the peers matter: an EditRemove needs their ids, and an EditAddr their
// ids and addresses.
type Edit struct {
	Kind     EditKind
	Peers    []raft.Peer
	Learners []raft.Peer // used only by EditReplace
}

// ApplyEdits returns a deep copy of c with the membership edits applied. Edits are idempotent. The result is the target
// configuration, not a joint one. Its Index and Incarnations fields are left for the leader to fill in.
//
// ApplyEdits fails if edits contradict each other, if an edit is impossible (such as promoting a non-member), or if no
// remaining voter could become leader. The error wraps [raft.ErrBadConfiguration].
func ApplyEdits(c *raft.Configuration, edits []Edit) (raft.Configuration, error) {
	target := c.Clone()
	target.Index, target.Outgoing, target.Incarnations = 0, nil, nil
	err := checkConflicts(edits)
	for i := 0; err == nil && i < len(edits); i++ {
		err = apply(&target, &edits[i])
	}
	if err == nil {
		err = errors.Join(target.Validate(), checkAddrs(&target), checkKinds(c, &target))
	}
	if err != nil {
		return raft.Configuration{}, fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	}
	return target, nil
}

// checkKinds returns an error if a membership change would turn an ordinary member into a witness (a voter without a
// state machine), or the reverse.
func checkKinds(before, next *raft.Configuration) error {
	for _, p := range next.Members() {
		if _, stays := before.Peer(p.ID); stays && before.IsWitness(p.ID) != next.IsWitness(p.ID) {
			return errChangesKind(p.ID)
		}
	}
	return nil
}

func errChangesKind(id raft.PeerID) error {
	return fmt.Errorf("%s would change between a witness and a full member: remove it, and add a "+
		"new member with an empty directory", id)
}

// checkConflicts returns an error if two edits contradict each other, for example by adding and removing the same peer.
// Edits that pass this check can be applied in any order.
func checkConflicts(edits []Edit) error {
	const (
		alone = 1<<EditAdd | 1<<EditAddLearner | 1<<EditRemove
		vote  = 1<<EditPromote | 1<<EditDemote
	)
	kinds := map[raft.PeerID]uint{} // for each peer, a bit set of the kinds of edit that name it
	for i := range edits {
		if edits[i].Kind == EditReplace && len(edits) > 1 {
			return errors.New("node.Replace can't be combined with other changes")
		}
		for _, p := range edits[i].Peers {
			before, kind := kinds[p.ID], uint(1)<<edits[i].Kind
			all := before | kind
			if before&kind != 0 || (before != 0 && all&alone != 0) || all&vote == vote {
				return fmt.Errorf("%s is named by two changes that contradict each other", p.ID)
			}
			kinds[p.ID] = all
		}
	}
	return nil
}

func apply(c *raft.Configuration, e *Edit) error {
	if e.Kind == EditReplace {
		c.Voters, c.Learners = AsVoters(c, e.Peers), slices.Clone(e.Learners)
		return nil
	}
	for _, p := range e.Peers {
		if err := applyToPeer(c, e.Kind, p); err != nil {
			return err
		}
	}
	return nil
}

func applyToPeer(c *raft.Configuration, kind EditKind, p raft.Peer) error {
	old, member := c.Peer(p.ID)
	voter := c.IsVoter(p.ID)
	switch kind {
	case EditAdd, EditAddLearner:
		if member && (old.Priority == raft.Witness) != (p.Priority == raft.Witness) {
			return errChangesKind(p.ID)
		}
		// A member that asks to be added at each start does not know the priority that an operator has given it since.
		// The target of a move is an exception, because package placement may still remove that learner.
		keepsRole := member && voter == (kind == EditAdd)
		if keepsRole && p.Priority == 0 && old.Priority != IncomingPriority {
			p.Priority = old.Priority
		}
		if member && old != p && p.Priority == raft.Witness {
			return fmt.Errorf("%s is already a witness, at %s: use SetAddr", p.ID, old.Addr)
		}
		if kind == EditAddLearner && voter {
			return fmt.Errorf("%s is already a voter: use Demote", p.ID)
		}
		if member && old != p && !keepsRole && old.Addr == p.Addr {
			return fmt.Errorf("%s is already a member, a learner with priority %d: use Promote", p.ID, old.Priority)
		}
		if member && old != p {
			return fmt.Errorf("%s is already a member, at %s with priority %d: use SetAddr or SetPriority",
				p.ID, old.Addr, old.Priority)
		}
		if kind == EditAdd {
			p = asVoter(c, p)
		}
		put(c, p, kind == EditAdd)
	case EditRemove:
		c.Voters, c.Learners = without(c.Voters, p.ID), without(c.Learners, p.ID)
	case EditPromote, EditDemote, EditAddr, EditPriority:
		if !member {
			return fmt.Errorf("%s is not a member", p.ID)
		}
		switch kind {
		case EditPromote:
			old = asVoter(c, old)
		case EditAddr:
			old.Addr = p.Addr
		case EditPriority:
			old.Priority = p.Priority
		}
		put(c, old, kind == EditPromote || (kind != EditDemote && voter))
	default:
		return fmt.Errorf("unknown kind of edit: %d", kind)
	}
	return nil
}

// IncomingPriority is a reserved election priority. It marks a learner that package placement has added in order to
// move a replica to another process. Learners don't stand for election, so their priority is otherwise unused.
//
// After an interrupted move, the marker distinguishes that learner from those that the application has added. The value
// is stored on disk, and must never change.
const IncomingPriority = 999_999_999

// asVoter prepares a learner for promotion. It clears the marker [IncomingPriority], which on a voter would act as a
// very high election priority.
func asVoter(c *raft.Configuration, p raft.Peer) raft.Peer {
	if p.Priority == IncomingPriority && c.IsLearner(p.ID) {
		p.Priority = 0
	}
	return p
}

// AsVoters returns a copy of peers for use as the next voters of c. It clears the marker [IncomingPriority] from
// promoted learners, where it would act as a very high election priority.
func AsVoters(c *raft.Configuration, peers []raft.Peer) []raft.Peer {
	voters := slices.Clone(peers)
	for i, p := range voters {
		voters[i] = asVoter(c, p)
	}
	return voters
}

// put makes p a voter or a learner. If p already has that role, it keeps its position in the list.
func put(c *raft.Configuration, p raft.Peer, voter bool) {
	to, other := &c.Learners, &c.Voters
	if voter {
		to, other = other, to
	}
	*other = without(*other, p.ID)
	for i := range *to {
		if (*to)[i].ID == p.ID {
			(*to)[i] = p
			return
		}
	}
	*to = append(*to, p)
}

func without(list []raft.Peer, id raft.PeerID) []raft.Peer {
	return slices.DeleteFunc(list, func(p raft.Peer) bool { return p.ID == id })
}

// checkAddrs returns an error if two members have the same address. A process can run only one
// member of a group.
func checkAddrs(c *raft.Configuration) error {
	all := c.Members()
	for i, p := range all {
		for _, other := range all[:i] {
			if p.Addr == other.Addr {
				return fmt.Errorf("%s and %s have the same address %s", other.ID, p.ID, p.Addr)
			}
		}
	}
	return nil
}

// ValidateEdits performs the checks that don't need the configuration: that there are edits, that their kinds and peers
// are valid, and that they don't contradict each other. Its error wraps [raft.ErrBadConfiguration].
func ValidateEdits(edits []Edit) error {
	var errs []error
	if len(edits) == 0 {
		errs = append(errs, errors.New("no changes given"))
	}
	for _, e := range edits {
		if n := len(e.Peers) + len(e.Learners); n > raft.MaxMembers {
			return fmt.Errorf("%w: change lists %d peers, the limit is %d", raft.ErrBadConfiguration, n,
				raft.MaxMembers)
		}
		if e.Kind == 0 || e.Kind >= editsEnd {
			errs = append(errs, fmt.Errorf("unknown kind of edit: %d", e.Kind))
		}
		if len(e.Peers) == 0 {
			errs = append(errs, errors.New("change lists no peers"))
		}
		for _, p := range append(e.Peers[:len(e.Peers):len(e.Peers)], e.Learners...) {
			errs = append(errs, p.ID.Validate())
		}
	}
	if err := errors.Join(append(errs, checkConflicts(edits))...); err != nil {
		return fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	}
	return nil
}
