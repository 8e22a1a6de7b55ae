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

	Leases typed.Map[uint64, Lease]
	// Deadlines indexes all leases by their expiry time.
	Deadlines typed.Map[string, Lease]
	// Held records which keys are attached to which lease, as a set of "leaseID/key" strings.
	Held typed.Map[string, struct{}]

	// upgrade keeps the logs and snapshots of this program's first release usable. See upgrade.go.
	upgrade
}

// Item is a key's value with its metadata. Watchers also receive an Item for each change of a key.
type Item struct {
	Value string `json:"value"`
	// Rev is the store's revision at which the key was last changed.
	Rev     uint64 `json:"rev"`
	Lease   uint64 `json:"lease,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
}

// Lease is a deadline at which its attached keys are deleted.
type Lease struct {
	ID   uint64        `json:"id"`
	Ends time.Time     `json:"ends"`
	TTL  time.Duration `json:"-"`
}

// Write is the command that sets or deletes a key. To take a lock, attach a Lease and set If to 0, which means that the
// key must not exist yet. The revision in the result is the lock's fencing token.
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

	app     = typed.New[Store](typed.Isolated(), typed.Errors(errNoKey, errNoLease, errRevision, errTTL))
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

// change sets or deletes a key, and appends the change to the feed that watchers and the webhook read. All updates of
// keys must go through this method, so that the feed is complete.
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

// nextRevision returns the revision for a new change: the entry's time in microseconds, but at least last+1.
//
// Revisions are fencing tokens, so they must not go backward when the group is imported from a backup, or deleted and
// created again. A counter or the log index would. The time goes backward only if the new group's clocks are behind the
// old group's last change.
//
// Until the year 2255, revisions stay below 2^53, so JavaScript represents them exactly.
func nextRevision(last uint64, e raft.Entry) uint64 {
	return max(last+1, uint64(max(e.Time.UnixMicro(), 0)))
}

// heldBy returns the prefix under which the index Store.Held lists the keys that are attached to a lease.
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

// deadline returns the lease's key in Store.Deadlines. These keys sort by expiry time.
func (l Lease) deadline() string {
	return fmt.Sprint(l.Ends.Format("20060102150405.000000000/"), l.ID)
}

// NextExpiry returns the earliest expiry time of any lease, or the zero time if there are no leases.
func (s *Store) NextExpiry() time.Time {
	for _, first := range s.Deadlines.All() {
		return first.Ends
	}
	return time.Time{}
}

// Expire deletes expired leases and their keys. It deletes at most 1000 leases per call, so that it does not delay
// other commands for long. The library calls it again if expired leases remain.
func (s *Store) Expire(e raft.Entry) {
	left := 1000
	for deadline, lease := range s.Deadlines.All() {
		left--
		if left < 0 || lease.liveAt(e.Time) {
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
