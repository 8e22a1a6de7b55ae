// Package location tells where a log store or a snapshot store keeps its data, and for whom it was opened. The stores of
// this module report that through a [Handle], which adds nothing to their public APIs.
package location

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// Kind says how a store keeps its data. The values are stored in data directories.
type Kind string

// The kinds of store.
const (
	// Directory is a directory with the default format of a log or of snapshots.
	Directory Kind = "directory"
	// Bolt is the file of package boltlog.
	Bolt Kind = "bbolt"
	// Memory is a store whose data ends with the process.
	Memory Kind = "memory"
	// Custom is a store that the program has written or wrapped, so nothing is known about its data.
	Custom Kind = "custom"
)

// Place is the location of a store's data.
type Place struct {
	Kind Kind `json:"kind"`
	// Path is set for the kinds Directory and Bolt.
	Path string `json:"path,omitempty"`
	// Type is the Go type of a Custom store, if that is known.
	Type string `json:"type,omitempty"`
}

// Is reports whether two places are the same, even if their paths differ.
func (p Place) Is(other Place) bool {
	if p == other {
		return true
	}
	own, err := os.Stat(p.Path)
	theirs, otherErr := os.Stat(other.Path)
	return err == nil && otherErr == nil && os.SameFile(own, theirs)
}

// String names the place in a sentence, after the word "in".
func (p Place) String() string {
	switch {
	case p.Path != "":
		return p.Path
	case p.Kind == Memory:
		return "memory"
	case p.Type != "":
		return "a store of the type " + p.Type
	}
	return "a store of the program's own"
}

// OfDirectory returns the place of a directory on the given file system.
func OfDirectory(files vfs.FS, path string) Place {
	if files != vfs.OS() {
		return Place{Kind: Memory}
	}
	return Place{Kind: Directory, Path: path}
}

// Description describes an open store.
type Description struct {
	Place   Place
	Cluster string
	// Group is empty for a log store, which may have any number of groups.
	Group raft.GroupID
	// Groups lists the groups of a log store. It is nil for other stores.
	Groups func() ([]raft.GroupID, error)
}

// Handle is the private side of each store of this module. It holds a pointer, so that a store that was comparable stays so.
type Handle = handle.To[*describer]

type describer func() Description

// Set makes [Of] call describe for a store.
func Set(store handle.Owner[*describer], describe func() Description) {
	*handle.Open(store) = new(describer(describe))
}

// Of describes a store. The place has the kind [Custom], and the other fields are empty, unless the store is one of this
// module's, or embeds one.
func Of[Store any](store Store) Description {
	if s, ok := any(store).(handle.Owner[*describer]); ok && *handle.Open(s) != nil {
		d := (**handle.Open(s))()
		d.Place.Path = Absolute(d.Place.Path)
		return d
	}
	return Description{Place: Place{Kind: Custom, Type: fmt.Sprintf("%T", store)}}
}

// Absolute returns the absolute form of a path. It returns the path unchanged if the path is empty, or if the working
// directory is unknown.
func Absolute(path string) string {
	if absolute, err := filepath.Abs(path); err == nil && path != "" {
		return absolute
	}
	return path
}
