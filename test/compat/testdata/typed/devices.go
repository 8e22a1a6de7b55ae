package main

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file is built in the module contrib/pebblestate.

// Store replaces the type of store.go. It adds a Map with every kind of index.
type Store struct {
	Counters typed.Map[string, Counter]
	Timers   typed.Map[uint64, Timer]
	Changes  typed.Log[Change]
	Devices  typed.Map[Place, Device]

	Increments, Expired, Events uint64
	Index                       raft.Index
	Digest                      [sha256.Size]byte
}

type Place struct {
	Site string
	Slot int
}

type Device struct {
	Number             int
	Serial, MAC, Owner string
	Added              time.Time
	Tags               []string
}

type Ownership struct {
	Owner string
	Added time.Time
}

// Listing asks for a page of the Map, or of the index with the given name.
type Listing struct {
	Name   string
	Cursor typed.Cursor
}

const pageSize = 2

func devices(s *Store) *typed.Map[Place, Device] { return &s.Devices }

var (
	bySerial = typed.Index[string](app, "serial", devices, "Serial", typed.Unique())
	byMAC    = typed.Index[string](app, "mac", devices, "MAC", typed.Unique(), typed.Where("MAC"))
	byOwner  = typed.Index[Ownership](app, "owner", devices, "Owner, Added")
	byTag    = typed.Index[string](app, "tag", devices, "Tags")

	register = typed.Command(app, "register", (*Store).Register, typed.Since(2))
	retire   = typed.Command(app, "retire", (*Store).Retire, typed.Since(2))
	list     = typed.Query(app, "list", (*Store).List)
)

// newDevice returns the device with a number. Every second device has a MAC and the tag "even", and every third
// belongs to "owner-0".
func newDevice(number int) Device {
	d := Device{
		Number: number, Serial: fmt.Sprintf("s%04d", number), Owner: fmt.Sprint("owner-", number%3),
		Added: time.Unix(int64(number-5), 1).UTC(), Tags: []string{"any"},
	}
	if number%2 == 0 {
		d.MAC, d.Tags = fmt.Sprintf("m%04d", number), append(d.Tags, "even")
	}
	return d
}

// duplicateOf returns a further device with the serial of the given one.
func duplicateOf(number int) Device { return Device{Number: -1, Serial: newDevice(number).Serial} }

// placeOf has negative and positive slots, because their order depends on the encoding.
func placeOf(number int) Place { return Place{"site", number - 5} }

func (s *Store) Register(_ raft.Entry, d Device) (int, error) {
	s.Devices.Set(placeOf(d.Number), d)
	return s.Devices.Len(), nil
}

func (s *Store) Retire(_ raft.Entry, number int) (int, error) {
	s.Devices.Delete(placeOf(number))
	return s.Devices.Len(), nil
}

func (s *Store) List(l Listing) (typed.Page[Device], error) {
	switch l.Name {
	case "serial":
		return bySerial.Page(s, typed.Prefix("s"), l.Cursor, pageSize)
	case "mac":
		return byMAC.Page(s, typed.Range[string]{}, l.Cursor, pageSize)
	case "owner":
		return byOwner.Page(s, typed.Leading(Ownership{Owner: "owner-0"}, 1).Reverse(), l.Cursor, pageSize)
	case "tag":
		return byTag.Page(s, typed.Equal("even"), l.Cursor, pageSize)
	}
	return s.Devices.Page(typed.Range[Place]{}, l.Cursor, pageSize)
}
