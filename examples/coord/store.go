package main

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// Store is the replicated state of the whole service, or of one tenant.
type Store struct {
	Rev     uint64 // revision of the last change
	Items   typed.Map[string, Item]
	Changes typed.Log[Item]

	Leases    typed.Map[uint64, Lease]
	Deadlines typed.Map[string, Lease]    // the same leases, ordered by their ends
	Held      typed.Map[string, struct{}] // "ID/KEY" for each key with a lease

	upgrade // only for the data of an earlier release
}

// Item is the value of a key, or a change of that value in the feed.
type Item struct {
	Value   string `json:"value"`
	Rev     uint64 `json:"rev"` // see nextRevision
	Lease   uint64 `json:"lease,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
}

// Lease is a deadline at which its attached keys are deleted.
type Lease struct {
	ID   uint64        `json:"id"`
	Ends time.Time     `json:"ends"`
	TTL  time.Duration `json:"-"`
}

// Write sets or deletes a key. With a Lease and an If of 0 it takes a lock, and the revision that
// it returns is the fencing token.
type Write struct {
	Key    string  `json:"-"`
	Value  string  `json:"value"`
	Delete bool    `json:"delete"`
	Lease  uint64  `json:"lease"`
	If     *uint64 `json:"if"` // the revision that the key must have; 0 if it must not exist
}

// Listing holds the keys with a prefix, and the cursor from which a watch sees their later changes.
type Listing struct {
	Items  map[string]Item `json:"items"`
	Cursor typed.Cursor    `json:"cursor"`
}

var (
	errNoKey    = service.Error(http.StatusNotFound, "there is no such key")
	errNoLease  = service.Error(http.StatusNotFound, "there is no such lease, or it has ended")
	errRevision = service.Error(http.StatusPreconditionFailed, "the key has another revision")
	errTTL      = service.Error(http.StatusBadRequest, "need a positive ttl, such as ttl=10s")

	app     = typed.New[Store](typed.Atomic(), typed.Errors(errNoKey, errNoLease, errRevision, errTTL))
	write   = typed.Command(app, "write2", (*Store).Write, typed.Since(1), replacesCountedWrite)
	grant   = typed.Command(app, "grant", (*Store).Grant)
	renew   = typed.Command(app, "renew", (*Store).Renew)
	get     = typed.Query(app, "get", (*Store).Get)
	list    = typed.Query(app, "list", (*Store).List)
	_       = typed.Alarm(app, "expire", (*Store).NextExpiry, (*Store).Expire)
	changes = typed.Feed(app, "changes", func(s *Store) *typed.Log[Item] { return &s.Changes })
)

// Write changes a key, if its conditions hold.
func (s *Store) Write(e raft.Entry, w Write) (Item, error) {
	s.ByTime = true
	return s.write(e, w)
}

func (s *Store) write(e raft.Entry, w Write) (Item, error) {
	old, exists := s.Items.Get(w.Key)
	lease, _ := s.Leases.Get(w.Lease)
	switch {
	case w.If != nil && *w.If != old.Rev:
		return Item{}, errRevision
	case w.Delete && !exists:
		return Item{}, errNoKey
	case w.Delete:
		return s.change(e, w.Key, Item{Deleted: true}), nil
	case w.Lease != 0 && !lease.liveAt(e.Time):
		return Item{}, errNoLease
	}
	return s.change(e, w.Key, Item{Value: w.Value, Lease: w.Lease}), nil
}

// change is the only way in which keys change, so watchers and the webhook see everything.
func (s *Store) change(e raft.Entry, key string, item Item) Item {
	s.Rev = s.revisionAfter(s.Rev, e)
	item.Rev = s.Rev
	if old, _ := s.Items.Get(key); old.Lease != 0 {
		s.Held.Delete(heldBy(old.Lease) + key)
	}
	if item.Lease != 0 {
		s.Held.Set(heldBy(item.Lease)+key, struct{}{})
	}
	if item.Deleted {
		s.Items.Delete(key)
	} else {
		s.Items.Set(key, item)
	}
	s.Changes.Append(e, key, item)
	return item
}

// nextRevision returns a revision above the last, and not below the entry's time in microseconds. A counter or the
// log's index would go backward in a group that is imported from a backup, or deleted and created again. The time does
// not go backward, unless the new group's clocks are behind the time of the old group's last change. Revisions stay
// below 2^53, and so are exact in JavaScript, until the year 2255.
func nextRevision(last uint64, e raft.Entry) uint64 {
	return max(last+1, uint64(max(e.Time.UnixMicro(), 0)))
}

// heldBy returns the prefix of a lease's keys in Held.
func heldBy(id uint64) string { return fmt.Sprint(id, "/") }

// Grant begins a lease.
func (s *Store) Grant(e raft.Entry, ttl time.Duration) (Lease, error) {
	if ttl <= 0 {
		return Lease{}, errTTL
	}
	return s.prolong(e, Lease{ID: uint64(e.Index), TTL: ttl}), nil
}

// Renew extends a lease by its TTL from now. An overdue lease can't be renewed, even before Expire runs.
func (s *Store) Renew(e raft.Entry, id uint64) (Lease, error) {
	lease, _ := s.Leases.Get(id)
	if !lease.liveAt(e.Time) {
		return Lease{}, errNoLease
	}
	s.Deadlines.Delete(lease.deadline())
	return s.prolong(e, lease), nil
}

func (s *Store) prolong(e raft.Entry, lease Lease) Lease {
	lease.Ends = e.Time.Add(lease.TTL)
	s.Leases.Set(lease.ID, lease)
	s.Deadlines.Set(lease.deadline(), lease)
	return lease
}

func (l Lease) liveAt(t time.Time) bool { return t.Before(l.Ends) }

// deadline returns a key that sorts leases by their ends.
func (l Lease) deadline() string {
	return fmt.Sprint(l.Ends.Format("20060102150405.000000000/"), l.ID)
}

// NextExpiry returns when the first lease ends, or the zero time.
func (s *Store) NextExpiry() time.Time {
	for _, first := range s.Deadlines.All() {
		return first.Ends
	}
	return time.Time{}
}

// Expire removes the leases that have ended, and their keys. If there are many, it leaves the rest
// to the next ring of the alarm, so that other commands get their turn.
func (s *Store) Expire(e raft.Entry) {
	left := 1000
	for deadline, lease := range s.Deadlines.All() {
		if left--; left < 0 || lease.liveAt(e.Time) {
			return
		}
		prefix := heldBy(lease.ID)
		for held := range s.Held.From(prefix) {
			key, ok := strings.CutPrefix(held, prefix)
			if !ok {
				break
			}
			s.change(e, key, Item{Deleted: true})
		}
		s.Leases.Delete(lease.ID)
		s.Deadlines.Delete(deadline)
	}
}

// Get returns what a key holds.
func (s *Store) Get(key string) (Item, error) {
	item, ok := s.Items.Get(key)
	if !ok {
		return Item{}, errNoKey
	}
	return item, nil
}

// List returns the keys with a prefix.
func (s *Store) List(prefix string) (Listing, error) {
	listing := Listing{Items: map[string]Item{}, Cursor: s.Changes.End()}
	for key, item := range s.Items.From(prefix) {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		listing.Items[key] = item
	}
	return listing, nil
}
