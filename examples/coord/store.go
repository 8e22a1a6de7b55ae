package main

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// Store is the replicated state: all of it, or that of one tenant.
type Store struct {
	Rev     uint64 // counts the changes
	Items   map[string]Item
	Leases  map[uint64]Lease
	Changes typed.Log[Item]
}

// Item is what a key holds, or a change of that.
type Item struct {
	Value   string `json:"value"`
	Rev     uint64 `json:"rev"`
	Lease   uint64 `json:"lease,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
}

// Lease deletes its keys when it ends.
type Lease struct {
	ID   uint64          `json:"id"`
	Ends time.Time       `json:"ends"`
	TTL  time.Duration   `json:"-"`
	Keys map[string]bool `json:"-"`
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

// Listing is the keys with a prefix, and the place from which a watch sees their later changes.
type Listing struct {
	Items  map[string]Item `json:"items"`
	Cursor typed.Cursor    `json:"cursor"`
}

var (
	errNoKey    = service.Error(http.StatusNotFound, "there is no such key")
	errNoLease  = service.Error(http.StatusNotFound, "there is no such lease, or it has ended")
	errRevision = service.Error(http.StatusPreconditionFailed, "the key has another revision")
	errTTL      = service.Error(http.StatusBadRequest, "need a positive ttl, such as ttl=10s")

	app     = typed.New[Store](typed.Errors(errNoKey, errNoLease, errRevision, errTTL))
	write   = typed.Command(app, "write", (*Store).Write)
	grant   = typed.Command(app, "grant", (*Store).Grant)
	renew   = typed.Command(app, "renew", (*Store).Renew)
	get     = typed.Query(app, "get", (*Store).Get)
	list    = typed.Query(app, "list", (*Store).List)
	_       = typed.Alarm(app, "expire", (*Store).NextExpiry, (*Store).Expire)
	changes = typed.Feed(app, "changes", func(s *Store) *typed.Log[Item] { return &s.Changes })
)

// Write changes a key, if its conditions hold.
func (s *Store) Write(e raft.Entry, w Write) (Item, error) {
	old, exists := s.Items[w.Key]
	switch {
	case w.If != nil && *w.If != old.Rev:
		return Item{}, errRevision
	case w.Delete && !exists:
		return Item{}, errNoKey
	case w.Delete:
		return s.change(e, w.Key, Item{Deleted: true}), nil
	case w.Lease != 0 && !s.Leases[w.Lease].liveAt(e.Time):
		return Item{}, errNoLease
	}
	return s.change(e, w.Key, Item{Value: w.Value, Lease: w.Lease}), nil
}

// change is the only way in which keys change, so watchers and the webhook see everything.
func (s *Store) change(e raft.Entry, key string, item Item) Item {
	s.Rev++
	item.Rev = s.Rev
	delete(s.Leases[s.Items[key].Lease].Keys, key)
	if item.Lease != 0 {
		s.Leases[item.Lease].Keys[key] = true
	}
	if item.Deleted {
		delete(s.Items, key)
	} else {
		s.Items[key] = item
	}
	s.Changes.Append(e, key, item)
	return item
}

// Grant begins a lease.
func (s *Store) Grant(e raft.Entry, ttl time.Duration) (Lease, error) {
	if ttl <= 0 {
		return Lease{}, errTTL
	}
	lease := Lease{ID: uint64(e.Index), Ends: e.Time.Add(ttl), TTL: ttl, Keys: map[string]bool{}}
	s.Leases[lease.ID] = lease
	return lease, nil
}

// Renew gives a lease its whole time again. One that is overdue is lost, even before Expire runs.
func (s *Store) Renew(e raft.Entry, id uint64) (Lease, error) {
	lease := s.Leases[id]
	if !lease.liveAt(e.Time) {
		return Lease{}, errNoLease
	}
	lease.Ends = e.Time.Add(lease.TTL)
	s.Leases[id] = lease
	return lease, nil
}

func (l Lease) liveAt(t time.Time) bool { return t.Before(l.Ends) }

// NextExpiry returns when the first lease ends, or the zero time.
func (s *Store) NextExpiry() (next time.Time) {
	for _, lease := range s.Leases {
		if next.IsZero() || lease.Ends.Before(next) {
			next = lease.Ends
		}
	}
	return next
}

// Expire removes the leases that have ended, and their keys. It sorts them, since all members must
// make the changes in the same order.
func (s *Store) Expire(e raft.Entry) {
	for _, id := range slices.Sorted(maps.Keys(s.Leases)) {
		if lease := s.Leases[id]; !lease.liveAt(e.Time) {
			for _, key := range slices.Sorted(maps.Keys(lease.Keys)) {
				s.change(e, key, Item{Deleted: true})
			}
			delete(s.Leases, id)
		}
	}
}

// Get returns what a key holds.
func (s *Store) Get(key string) (Item, error) {
	item, ok := s.Items[key]
	if !ok {
		return Item{}, errNoKey
	}
	return item, nil
}

// List returns the keys with a prefix.
func (s *Store) List(prefix string) (Listing, error) {
	listing := Listing{Items: map[string]Item{}, Cursor: s.Changes.End()}
	for key, item := range s.Items {
		if strings.HasPrefix(key, prefix) {
			listing.Items[key] = item
		}
	}
	return listing, nil
}
