package main

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type registry struct{ Devices typed.Map[uint64, Device] }

func devices(r *registry) *typed.Map[uint64, Device] { return &r.Devices }

var (
	app      = typed.New[registry]()
	bySerial = typed.Index[string](app, "serial", devices, "Serial", typed.Unique())
	byOwner  = typed.Index[string](app, "owner", devices, "Owner")
	_        = typed.Index[string](app, "tag", devices, "Tags")
	put      = typed.Command(app, "put", func(r *registry, _ raft.Entry, all []Device) (struct{}, error) {
		for _, d := range all {
			r.Devices.Set(d.ID, d)
		}
		return struct{}{}, nil
	})
)

// typedStore encodes and applies each write as an atomic command. It reads the state as a query's method does.
type typedStore struct {
	machine fsm.StateMachine
	state   *registry
	applied raft.Index
}

func openTyped() (store, error) {
	m := app.NewMachine()
	return &typedStore{machine: m, state: m.(interface{ TypedState() any }).TypedState().(*registry)}, nil
}

func (s *typedStore) put(all ...Device) error {
	s.applied++
	_, err := put.Result(s.machine.Apply(raft.Entry{Index: s.applied, Data: put.Encode(all)}))
	return err
}

func (s *typedStore) bySerial(serial string) (uint64, error) {
	d, _ := bySerial.Get(s.state, serial)
	return d.ID, nil
}

func (s *typedStore) page(owner string) (int, error) {
	page, err := byOwner.Page(s.state, typed.Equal(owner), "", pageSize)
	return len(page.Items), err
}
