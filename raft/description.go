package raft

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Labels are limited because every configuration contains those of all members, and has to fit into one message.
const (
	maxLabels     = 8
	maxLabelBytes = 512
)

// Description is what a member has reported about itself: the Version and Labels of its node.Options.
type Description struct {
	ID      PeerID
	Version uint32 // the version of the member's state machine
	Labels  map[string]string
}

// Validate returns an error unless the id is valid, and there are at most 8 labels with 512 bytes
// in all. A name consists of ASCII letters, digits and "-_./"; a value is printable text.
func (d Description) Validate() error {
	if err := d.validateStored(); err != nil {
		return err
	}
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	notInName := func(r rune) bool {
		return r > unicode.MaxASCII ||
			(!unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_./", r))
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(d.Labels)) {
		if name == "" || strings.ContainsFunc(name, notInName) {
			errs = append(errs, fmt.Errorf("raft: label name %.40q, need letters, digits and -_./", name))
		}
		if value := d.Labels[name]; strings.ContainsFunc(value, unprintable) {
			errs = append(errs, fmt.Errorf("raft: label %.40q is %.40q, need printable text", name, value))
		}
	}
	return errors.Join(errs...)
}

// validateStored is the part of Validate that holds for a description in a configuration. Which characters are printable
// depends on the version of Go, and all members must accept what one of them has stored.
func (d Description) validateStored() error {
	if len(d.Labels) > maxLabels {
		return fmt.Errorf("raft: %d labels, the limit is %d", len(d.Labels), maxLabels)
	}
	errs, bytes := []error{d.ID.Validate()}, 0
	for _, name := range slices.Sorted(maps.Keys(d.Labels)) {
		value := d.Labels[name]
		bytes += len(name) + len(value)
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			errs = append(errs, fmt.Errorf("raft: label %.40q is %.40q, need printable text in UTF-8", name, value))
		}
	}
	if bytes > maxLabelBytes {
		errs = append(errs, fmt.Errorf("raft: labels of %d bytes, the limit is %d", bytes, maxLabelBytes))
	}
	return errors.Join(errs...)
}

// Description returns what a member has reported about itself. If it has reported nothing, only the id is set. The
// labels are shared with the configuration.
func (c Configuration) Description(id PeerID) Description {
	for _, d := range c.Descriptions {
		if d.ID == id {
			return d
		}
	}
	return Description{ID: id}
}

func cloneDescriptions(list []Description) []Description {
	list = slices.Clone(list)
	for i := range list {
		list[i].Labels = maps.Clone(list[i].Labels)
	}
	return list
}
