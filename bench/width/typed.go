package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file has the rows of the packages typed and cluster.

// Device is a record of about 130 bytes.
type Device struct {
	ID                   uint64
	Serial, Owner, Model string
	Tags                 []string
	Added                time.Time
}

func devices(count int) []Device {
	all := make([]Device, count)
	for i := range all {
		id := uint64(i+1) * 0x9E3779B97F4A7C15
		all[i] = Device{id, fmt.Sprintf("S%016x", id), fmt.Sprint("owner", i%1000), "a model with a long name",
			[]string{"red", "small"}, time.Unix(1.8e9+int64(i), 0).UTC()}
	}
	return all
}

// Registry is the state of a program.
type Registry struct {
	Devices typed.Map[uint64, Device]
	Changes typed.Log[Device]
}

// program is an application of package typed, with the option Isolated.
type program struct {
	app                   *typed.App[Registry]
	put, refuse, announce *typed.CommandOf[Device, uint64]
	get                   *typed.QueryOf[uint64, Device]
	feed                  *typed.FeedOf[Device]
}

var errTaken = errors.New("the serial number is taken")

func newProgram() *program {
	app := typed.New[Registry](typed.Isolated())
	return &program{
		app: app,
		put: typed.Command(app, "put", func(r *Registry, _ raft.Entry, d Device) (uint64, error) {
			r.Devices.Set(d.ID, d)
			return d.ID, nil
		}),
		refuse: typed.Command(app, "refuse", func(r *Registry, _ raft.Entry, d Device) (uint64, error) {
			r.Devices.Set(d.ID, d)
			return 0, errTaken
		}, typed.Errors(errTaken)),
		announce: typed.Command(app, "announce", func(r *Registry, e raft.Entry, d Device) (uint64, error) {
			r.Changes.Append(e, d.Owner, d)
			return d.ID, nil
		}),
		get: typed.Query(app, "get", func(r *Registry, id uint64) (Device, error) {
			d, _ := r.Devices.Get(id)
			return d, nil
		}),
		feed: typed.Feed(app, "changes", func(r *Registry) *typed.Log[Device] { return &r.Changes }),
	}
}

// puts stores all records, and returns a load that changes them in turn.
func (p *program) puts(to typed.Target, count int, records []Device) load {
	return filled(count, records, func(d Device) { must(p.put.Do(ctx, to, d)) })
}

func filled(count int, records []Device, put func(Device)) load {
	callers(min(busy, len(records)), func(_, i int) { put(records[i%len(records)]) })(len(records) + busy)
	return callers(count, func(_, i int) {
		d := records[i%len(records)]
		d.Owner = records[i/3%len(records)].Owner
		put(d)
	})
}

// jsonMap is the state machine that a program without package typed would have. Its commands are JSON.
type jsonMap struct {
	blank
	devices map[uint64]Device
}

func newJSONMap() fsm.StateMachine { return &jsonMap{devices: map[uint64]Device{}} }

func (m *jsonMap) Apply(e raft.Entry) any {
	var d Device
	check(json.Unmarshal(e.Data, &d))
	m.devices[d.ID] = d
	return d.ID
}

func jsonPuts(n *node.Node, count int, records []Device) load {
	return filled(count, records, func(d Device) { must(n.Apply(ctx, must(json.Marshal(d)))) })
}

func comparePuts(count int, records []Device) (feature, baseline load) {
	p := newProgram()
	return p.puts(leaderOf(3, p.app.NewMachine), count, records), jsonPuts(leaderOf(3, newJSONMap), count, records)
}

func typedPuts(records int) (feature, baseline load) { return comparePuts(busy, devices(records)) }

func typedLargePuts(tags int) (feature, baseline load) {
	records := devices(4)
	for i := range records {
		records[i].Tags = slices.Repeat([]string{"small"}, tags)
	}
	return comparePuts(4, records)
}

// typedGets lets the baseline encode each record, because a query of package typed returns a copy too.
func typedGets(count int) (feature, baseline load) {
	p, records := newProgram(), devices(count)
	n, plain := leaderOf(3, p.app.NewMachine), leaderOf(3, newJSONMap)
	p.puts(n, busy, records)
	jsonPuts(plain, busy, records)
	m := plain.StateMachine().(*jsonMap)
	return callers(busy, func(_, i int) { must(p.get.Do(ctx, n, records[i%count].ID)) }),
		callers(busy, func(_, i int) {
			must(node.Query(ctx, plain, func() ([]byte, error) { return json.Marshal(m.devices[records[i%count].ID]) }))
		})
}

func typedRefusals(count int) (feature, baseline load) {
	p, records := newProgram(), devices(5000)
	n := leaderOf(3, p.app.NewMachine)
	return callers(count, func(_, i int) {
		if _, err := p.refuse.Do(ctx, n, records[i%len(records)]); !errors.Is(err, errTaken) {
			check(fmt.Errorf("a refused command returned %v", err))
		}
	}), p.puts(n, count, records)
}

func indexedPuts(count int) (feature, baseline load) {
	indexed, p, records := newProgram(), newProgram(), devices(count)
	of := func(r *Registry) *typed.Map[uint64, Device] { return &r.Devices }
	typed.Index[string](indexed.app, "serial", of, "Serial", typed.Unique())
	typed.Index[string](indexed.app, "owner", of, "Owner")
	return indexed.puts(leaderOf(3, indexed.app.NewMachine), busy, records), p.puts(leaderOf(3, p.app.NewMachine), busy, records)
}

// fanOut returns a load that sends a record as JSON to that many goroutines, over channels.
func fanOut(readers int, d Device) load {
	var got sync.WaitGroup
	channels := make([]chan []byte, readers)
	for r := range channels {
		channels[r] = make(chan []byte, 1)
		go func() {
			for event := range channels[r] {
				check(json.Unmarshal(event, new(Device)))
				got.Done()
			}
		}()
	}
	return delivered(&got, readers, func(int) {
		event := must(json.Marshal(d))
		for _, c := range channels {
			c <- event
		}
	})
}

// feedReaders counts one event for one reader as an operation.
func feedReaders(readers int) (feature, baseline load) {
	p, d := newProgram(), devices(1)[0]
	n := leaderOf(1, p.app.NewMachine)
	var got sync.WaitGroup
	got.Add(readers)
	for range readers {
		go func() {
			begin := sync.OnceFunc(got.Done)
			for batch, err := range p.feed.Follow(ctx, n, "", "") {
				check(err)
				begin()
				got.Add(-len(batch.Events))
			}
		}()
	}
	got.Wait()
	return counting(readers, delivered(&got, readers, func(int) { must(p.announce.Do(ctx, n, d)) })),
		counting(readers, fanOut(readers, d))
}

// watchedPuts has lone writes, beside watches of records that those writes don't change.
func watchedPuts(watches int) (feature, baseline load) {
	p, records := newProgram(), devices(1000+watches)
	n := leaderOf(1, p.app.NewMachine)
	p.puts(n, 1, records)
	var begun sync.WaitGroup
	begun.Add(watches)
	for _, d := range records[1000:] {
		go func() {
			for _, err := range p.get.Watch(ctx, n, d.ID) {
				check(err)
				begun.Done()
			}
		}()
	}
	begun.Wait()
	return callers(1, func(_, i int) { must(p.put.Do(ctx, n, records[i%1000])) }), p.puts(leaderOf(1, p.app.NewMachine), 1, records[:1000])
}

// clusterPuts spreads the calls over the three processes or members.
func clusterPuts(count int) (feature, baseline load) {
	p, records := newProgram(), devices(5000)
	peers, links := listen(3)
	o := cluster.Options{Seeds: []string{peers[0].Addr, peers[1].Addr, peers[2].Addr}, Admit: autopilot.AdmitAll}
	var processes []*cluster.Cluster
	for i, peer := range peers {
		host := node.HostOptions{ID: peer.ID, Dir: newDir(), Transport: links[i], Logger: quiet}
		processes = append(processes, must(cluster.Start(ctx, host, p.app, o)))
	}
	check(processes[0].Create(ctx, "g"))
	members := start(3, p.app.NewMachine)
	return callers(count, func(_, i int) { must(p.put.Do(ctx, processes[i%3].Group("g"), records[i%len(records)])) }),
		callers(count, func(_, i int) { must(p.put.Do(ctx, members[i%3], records[i%len(records)])) })
}
