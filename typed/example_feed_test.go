package typed_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// readme:begin
type Store struct {
	Items   typed.Map[string, Item]
	Changes typed.Log[ItemChange]
}

type Item struct {
	Value   string
	Expires time.Time
}

// NextExpiry returns the earliest deadline, or the zero time if there is none.
func (s *Store) NextExpiry() time.Time {
	for _, item := range deadlines.Range(s, typed.Range[time.Time]{}) {
		return item.Expires
	}
	return time.Time{}
}

// Expire removes up to a thousand items that are due.
func (s *Store) Expire(e raft.Entry) {
	removed := 0
	for key, item := range deadlines.Range(s, typed.Range[time.Time]{}) {
		if item.Expires.After(e.Time) || removed == 1000 {
			break
		}
		s.Items.Delete(key)
		s.Changes.Append(e, key, ItemChange{Expired: true})
		removed++
	}
}

func items(s *Store) *typed.Map[string, Item] { return &s.Items }

var (
	app       = typed.New[Store](typed.Isolated())
	deadlines = typed.Index[time.Time](app, "expiry", items, "Expires", typed.Where("Expires"))
	_         = typed.Alarm(app, "expire", (*Store).NextExpiry, (*Store).Expire)
)

// readme:end

// ItemChange is an event of the feed.
type ItemChange struct {
	Item    Item
	Expired bool
}

// Put stores a value for a hundredth of a second.
func (s *Store) Put(e raft.Entry, key string) (Item, error) {
	item := Item{Value: "online", Expires: e.Time.Add(10 * time.Millisecond)}
	s.Items.Set(key, item)
	s.Changes.Append(e, key, ItemChange{Item: item})
	return item, nil
}

// End returns the cursor after the latest change.
func (s *Store) End(struct{}) (typed.Cursor, error) { return s.Changes.End(), nil }

var (
	putItem      = typed.Command(app, "put", (*Store).Put)
	endOfChanges = typed.Query(app, "end", (*Store).End)
	itemChanges  = typed.Feed(app, "changes", func(s *Store) *typed.Log[ItemChange] { return &s.Changes })
)

// A reader gets every change after its cursor, including those that an alarm makes.
func ExampleFeed() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	n, stop := start(app.NewMachine())
	defer stop()

	cursor, err := endOfChanges.Do(ctx, n, struct{}{})
	if err != nil {
		log.Fatal(err)
	}
	for _, key := range []string{"hosts/db1", "users/ann"} {
		if _, err := putItem.Do(ctx, n, key); err != nil {
			log.Fatal(err)
		}
	}

	for batch, err := range itemChanges.Follow(ctx, n, "users/", cursor) {
		if err != nil {
			log.Fatal(err) // a real reader follows again from the last batch.Cursor
		}
		for _, event := range batch.Events {
			if event.Value.Expired {
				fmt.Println(event.Key, "has expired")
				return
			}
			fmt.Println(event.Key, "is", event.Value.Item.Value)
		}
	}
	// Output:
	// users/ann is online
	// users/ann has expired
}
