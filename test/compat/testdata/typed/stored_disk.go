package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// ledgerFile has the ledger, as JSON.
const ledgerFile = "ledger.json"

// skipLength is so large that a restore that pads the log instead of skipping never ends.
const skipLength = 1 << 40

// ledger is what the clients of all earlier rounds were told.
type ledger struct {
	// Results has the result of registering each device, by its number.
	Results []int
	// Devices has the numbers of the devices that are not retired, in order.
	Devices []int
	// Cursors has the cursor after the first page of each listing.
	Cursors map[string]typed.Cursor
}

// Each listing has the devices whose numbers are multiples of its step.
var listingSteps = map[string]int{"map": 1, "serial": 1, "mac": 2, "tag": 2, "owner": 3}

var voters = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}

// main checks what the earlier rounds have stored, adds a round, and leaves the directories as after a crash.
//
//	stored DIR N    where N is the number of earlier rounds
//
// n1 and n2 keep their state on disk, and n3 in memory. In each round the log skips to the index of a backup. After
// that n1 and n2 write a checkpoint, but n3 is not asked for a snapshot. The newest changes are only in the logs.
func main() {
	rounds, cancel := begin()
	defer cancel()
	members := []*node.Node{startOnDisk(voters[0]), startOnDisk(voters[1])}
	l := ledger{Cursors: map[string]typed.Cursor{}}
	if rounds > 0 {
		check(json.Unmarshal(must(os.ReadFile(ledgerFile)), &l))
		l.verify(members) // n3 is down, so it can't make up for a store that is unreadable.
	}
	members = append(members, must(node.Start(memberOptions(voters[2], voters))))
	if rounds > 0 {
		l.verify(members[2:])
	}

	l.addDevices(members)
	skipTo(members[0], raft.Index(rounds+1)*skipLength)
	l.addDevices(members)
	for _, n := range members[:2] {
		readPage(n, Listing{})
		until(func() error { _, err := n.Snapshot(ctx); return err })
	}
	l.addDevices(members)
	for name := range listingSteps {
		l.Cursors[name] = readPage(members[0], Listing{Name: name}).Next
	}
	l.verify(members)
	until(func() error {
		v, err := members[0].Verify(ctx)
		check(expect(len(v.Diverged)+len(v.Disputed) == 0, "the states differ: %+v", v))
		return err
	})
	// A member takes a snapshot after the skip by itself.
	until(func() error {
		return expect(members[2].Status().Snapshot.Last.Index >= raft.Index(rounds+1)*skipLength, "n3 has not finished the skip")
	})
	check(os.WriteFile(ledgerFile, must(json.Marshal(l)), 0o600))
}

func memberOptions(p raft.Peer, peers []raft.Peer) node.Options {
	return node.Options{
		ID: p.ID, Cluster: "golden", Dir: string(p.ID), Peers: peers, Transport: network.Transport(p.Addr),
		StateMachine: app.NewMachine(), Version: app.Version(), ElectionTimeout: 300 * time.Millisecond,
		Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 1},
	}
}

func startOnDisk(p raft.Peer) *node.Node {
	o := memberOptions(p, voters)
	o.State = pebblestate.New()
	return must(node.Start(o))
}

// addDevices registers two devices through each member, and retires the oldest device.
func (l *ledger) addDevices(members []*node.Node) {
	for _, n := range slices.Concat(members, members) {
		number := len(l.Results)
		l.Results, l.Devices = append(l.Results, registerOnce(n, number)), append(l.Devices, number)
	}
	until(func() error { _, err := retire.Do(ctx, members[0], l.Devices[0]); return err })
	l.Devices = l.Devices[1:]
}

// registerOnce uses an idempotency key that is the same in every run.
func registerOnce(n *node.Node, number int) (result int) {
	until(func() (err error) {
		result, err = register.Do(ctx, n, newDevice(number), typed.Key(fmt.Sprint(number)))
		return err
	})
	return result
}

// verify requires the members to recognize retries, to refuse a duplicate, and to continue from the stored cursors.
func (l *ledger) verify(members []*node.Node) {
	for _, n := range members {
		for number, want := range l.Results {
			got := registerOnce(n, number)
			check(expect(got == want, "the retry for device %d gives %d, not %d", number, got, want))
		}
		until(func() error {
			_, err := register.Do(ctx, n, duplicateOf(l.Devices[0]))
			check(expect(err != nil, "a duplicate was accepted"))
			return expect(errors.Is(err, typed.ErrDuplicate), "a duplicate gets %v", err)
		})
		for name, step := range listingSteps {
			want := slices.DeleteFunc(slices.Clone(l.Devices), func(number int) bool { return number%step != 0 })
			if name == "owner" {
				slices.Reverse(want)
			}
			requireListing(n, Listing{Name: name}, want)
			requireListing(n, Listing{name, l.Cursors[name]}, want[pageSize:])
		}
	}
}

func requireListing(n *node.Node, l Listing, want []int) {
	var got []int
	for more := true; more; more = l.Cursor != "" {
		page := readPage(n, l)
		for _, d := range page.Items {
			check(expect(fmt.Sprint(d) == fmt.Sprint(newDevice(d.Number)), "a device has become %+v", d))
			got = append(got, d.Number)
		}
		l.Cursor = page.Next
	}
	check(expect(slices.Equal(got, want), "the listing %q has %v, not %v", l.Name, got, want))
}

func readPage(n *node.Node, l Listing) (page typed.Page[Device]) {
	until(func() (err error) {
		page, err = list.Do(ctx, n, l)
		check(expect(!errors.Is(err, typed.ErrPage), "the cursor of %+v is refused: %v", l, err))
		return err
	})
	return page
}

// skipTo passes the state through a temporary group that begins at the given index, and restores that group's backup.
func skipTo(n *node.Node, index raft.Index) {
	p := raft.Peer{ID: "ahead", Addr: "ahead:1"}
	o := memberOptions(p, []raft.Peer{p})
	o.FirstIndex = index
	ahead := must(node.Start(o))
	copyState(n, ahead)
	copyState(ahead, n)
	check(ahead.Stop(ctx))
	check(os.RemoveAll(o.Dir))
	until(func() error { return expect(n.Status().Applied > index, "the log has not skipped to %d", index) })
}

func copyState(from, to *node.Node) {
	readPage(from, Listing{})
	var backup bytes.Buffer
	until(func() error { backup.Reset(); _, err := from.Backup(ctx, &backup); return err })
	// Unlike node.Act, the route can say in every release that the backup may act in another group.
	routes := admin.Handler(to, admin.WithAuthorize(func(*http.Request) error { return nil }))
	until(func() error {
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, httptest.NewRequest("POST", "/restore?hold=false", bytes.NewReader(backup.Bytes())))
		return expect(w.Code == http.StatusOK, "the restore fails: %s", w.Body)
	})
}
