package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// indexesAgree names the check of typed.Index. Only the new version of the application has a unique index, so upgrades
// and rollbacks add and remove it while clients compete for its keys. Replicas must never differ, an index must have
// exactly the keys of its Map, and a group that has the new version must refuse every new duplicate.
const indexesAgree = "indexes agree"

// Indexed is implemented by test clusters whose new version declares a unique index of Badges.Holders by Name. It is
// used only if [Traits].Atomic is set.
type Indexed interface {
	// Claim sends [Ledger.Claim] without an idempotency key. If c.Gated is set, the command needs the new version.
	Claim(ctx context.Context, via raft.PeerID, name raft.GroupID, c Claim) (Claimed, error)
	// Survey runs [Ledger.Survey] as a stale read, so that the given machine reads its own replica, if it has one.
	Survey(ctx context.Context, via raft.PeerID, name raft.GroupID) (Survey, error)
}

// Badges is the part of a [Ledger] in which a few holders compete for a few names.
type Badges struct {
	Holders typed.Map[int, Badge]
	Last    Claimed
}

// Badge is the record of one holder.
type Badge struct{ Name string }

// Claim is the argument of [Ledger.Claim].
type Claim struct {
	// Number is unique in the test run.
	Number int
	Holder int
	Name   string
	// Gated is true if the command is sent in a form that needs the new version.
	Gated bool
}

// Claimed is the result of [Ledger.Claim].
type Claimed struct {
	Number int
	// Hash covers all claims that have succeeded, up to and including this one.
	Hash uint64
	// Duplicate is true if the holder has gained a name that another holder has.
	Duplicate bool
}

// Claim gives a holder a name. It never refuses one itself, and finds duplicates without the index.
func (l *Ledger) Claim(_ raft.Entry, c Claim) (Claimed, error) {
	b := &l.Badges
	old, _ := b.Holders.Get(c.Holder)
	b.Last = Claimed{Number: c.Number, Hash: b.Last.Hash*0x9e3779b97f4a7c15 + uint64(c.Number)}
	for _, other := range b.Holders.All() {
		b.Last.Duplicate = b.Last.Duplicate || (other.Name == c.Name && old.Name != c.Name)
	}
	b.Holders.Set(c.Holder, Badge{c.Name})
	return b.Last, nil
}

// Survey is one replica's view of its [Badges].
type Survey struct {
	Last Claimed
	// Scanned holds the sorted names of all holders, and Listed those that the index yields.
	Scanned, Listed []string
}

// Survey returns a view of the badges. The index is nil in a version that has none.
func (l *Ledger) Survey(index *typed.IndexOf[string, Ledger, int, Badge]) Survey {
	s := Survey{Last: l.Badges.Last}
	for _, b := range l.Badges.Holders.All() {
		s.Scanned = append(s.Scanned, b.Name)
	}
	slices.Sort(s.Scanned)
	if index == nil {
		s.Listed = s.Scanned
		return s
	}
	for _, b := range index.Range(l, typed.Range[string]{}) {
		s.Listed = append(s.Listed, b.Name)
	}
	return s
}

// claims is the test's record of all claims, by their numbers.
type claims struct {
	*run
	// succeeded holds the result of each claim that a caller or a replica has reported. refused holds the claims whose
	// callers were told that they have had no effect.
	succeeded map[int]Claimed
	refused   map[int]bool
}

// keepClaiming keeps sending pairs of claims for one name at once, with pauses that let groups go idle.
func (r *run) keepClaiming(ctx context.Context, d dice) {
	all := claims{r, map[int]Claimed{}, map[int]bool{}}
	for number := 0; ctx.Err() == nil; r.pause(d.upTo(4 * time.Second)) {
		group, name, gated := pick(d, names[:2]), fmt.Sprint("name ", d.IntN(4)), d.oneIn(2)
		for range 2 {
			number++
			c, m, surveyor := Claim{number, d.IntN(4), name, gated}, r.anywhere(d), r.anywhere(d)
			if d.oneIn(4) {
				c.Name = ownName(number)
			}
			if m != nil && surveyor != nil {
				r.spawn(func() {
					all.claim(group, m, c)
					all.survey(group, surveyor)
				})
			}
		}
	}
}

// ownName returns a name that only the claim with the given number asks for.
func ownName(number int) string { return fmt.Sprint("only ", number) }

func (all claims) claim(group raft.GroupID, m *machine, c Claim) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	var result Claimed
	var err error
	all.unlocked(func() { result, err = all.system.(Indexed).Claim(ctx, m.ID, group, c) })
	switch {
	case err == nil && result.Duplicate && c.Gated:
		all.failf(indexesAgree, "%+v has left a duplicate in %s, although all its replicas have the index", c, group)
	case err == nil:
		if result.Duplicate {
			all.Counts["duplicates before the upgrade"]++
		}
		all.note(result)
	case errors.Is(err, typed.ErrDuplicate):
		all.Counts["refused duplicates"]++
		all.refused[c.Number] = true
		if _, applied := all.succeeded[c.Number]; applied || c.Name == ownName(c.Number) {
			all.failf(indexesAgree, "%+v was refused by %s, but is no duplicate, or a replica has applied it", c, group)
		}
	}
}

func (all claims) survey(group raft.GroupID, m *machine) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	var s Survey
	var err error
	all.unlocked(func() { s, err = all.system.(Indexed).Survey(ctx, m.ID, group) })
	if err != nil {
		return
	}
	all.Counts["surveys"]++
	if !slices.Equal(s.Scanned, s.Listed) {
		all.failf(indexesAgree, "via %s, %s has the names %q, and its index %q", m.ID, group, s.Scanned, s.Listed)
	}
	all.note(s.Last)
}

// note checks that all who have seen a claim succeed agree on its result, and so on all earlier claims.
func (all claims) note(result Claimed) {
	if earlier, seen := all.succeeded[result.Number]; seen && earlier != result {
		all.failf(indexesAgree, "replicas differ: one has %+v, and another %+v", earlier, result)
	}
	if all.refused[result.Number] {
		all.failf(indexesAgree, "a replica has applied claim %d, which was refused as a duplicate", result.Number)
	}
	all.succeeded[result.Number] = result
}
