package main

import (
	"net/http"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// readme:begin

// Registry is the replicated state. Every member has a copy.
type Registry struct {
	LastID  uint64
	Devices typed.Map[uint64, Device]
}

// Device is one record of the registry. No two devices have the same serial number, or the same MAC address.
type Device struct {
	ID     uint64    `json:"id"`
	Serial string    `json:"serial"`
	MAC    string    `json:"mac,omitempty"` // empty if it is unknown
	Owner  string    `json:"owner"`
	Tags   []string  `json:"tags,omitempty"`
	Added  time.Time `json:"added"`
}

// readme:end

// Listing asks for a page of the devices that have an owner or a tag.
type Listing struct {
	Key    string
	Cursor typed.Cursor // empty for the first page
}

const pageSize = 100

var (
	errNoDevice = service.Error(http.StatusNotFound, "there is no such device")
	errNoSerial = service.Error(http.StatusBadRequest, "a device needs a serial number")

	app      = typed.New[Registry](typed.Isolated(), typed.Errors(errNoDevice, errNoSerial))
	register = typed.Command(app, "register", (*Registry).Register)
	change   = typed.Command(app, "change", (*Registry).Change)
	remove   = typed.Command(app, "remove", (*Registry).Remove)
	find     = typed.Query(app, "find", (*Registry).Find)
	owned    = typed.Query(app, "owned", (*Registry).Owned)
	tagged   = typed.Query(app, "tagged", (*Registry).Tagged)
)

// readme:begin

func devices(r *Registry) *typed.Map[uint64, Device] { return &r.Devices }

var (
	bySerial = typed.Index[string](app, "serial", devices, "Serial", typed.Unique())
	_        = typed.Index[string](app, "mac", devices, "MAC", typed.Unique(), typed.Where("MAC"))
	byOwner  = typed.Index[string](app, "owner", devices, "Owner")
	byTag    = typed.Index[string](app, "tag", devices, "Tags")
)

// Owned returns a page of an owner's devices, the newest first.
func (r *Registry) Owned(l Listing) (typed.Page[Device], error) {
	return byOwner.Page(r, typed.Equal(l.Key).Reverse(), l.Cursor, pageSize)
}

// readme:end

// Tagged returns a page of the devices that have a tag, the oldest first.
func (r *Registry) Tagged(l Listing) (typed.Page[Device], error) {
	return byTag.Page(r, typed.Equal(l.Key), l.Cursor, pageSize)
}

// Find returns the device with a serial number.
func (r *Registry) Find(serial string) (Device, error) {
	d, ok := bySerial.Get(r, serial)
	if !ok {
		return Device{}, errNoDevice
	}
	return d, nil
}

// Register adds a device. It fails as a whole if another device has the serial number or the MAC address.
func (r *Registry) Register(e raft.Entry, d Device) (Device, error) {
	r.LastID++
	d.ID, d.Added = r.LastID, e.Time
	return r.store(d)
}

// Change replaces the device that has the ID of d.
func (r *Registry) Change(_ raft.Entry, d Device) (Device, error) {
	old, ok := r.Devices.Get(d.ID)
	if !ok {
		return Device{}, errNoDevice
	}
	d.Added = old.Added
	return r.store(d)
}

func (r *Registry) store(d Device) (Device, error) {
	if d.Serial == "" {
		return Device{}, errNoSerial
	}
	r.Devices.Set(d.ID, d)
	return d, nil
}

// Remove deletes a device, and returns it.
func (r *Registry) Remove(_ raft.Entry, id uint64) (Device, error) {
	d, ok := r.Devices.Get(id)
	if !ok {
		return Device{}, errNoDevice
	}
	r.Devices.Delete(id)
	return d, nil
}
