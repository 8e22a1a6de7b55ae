// Package boltopen lets raftctl open the bbolt log of a stopped member, without a change to the file or to the public API of
// package boltlog. Package datadir can't import boltlog, because every importer of package node would then compile bbolt.
package boltopen

import (
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Opener opens existing bbolt logs. Package boltlog implements it.
type Opener interface {
	// OwnerOf returns the cluster and the peer whose log is in a file. It reads little, and changes nothing.
	OwnerOf(path string) (cluster string, peer raft.PeerID, err error)
	// Open opens an existing log of any owner, and verifies the structure of its file. Only a write changes the file.
	Open(path string, readOnly bool) (logmanager.Store, error)
}

// Handle is embedded in boltlog.Store. O is that package's Opener, whose zero value is ready for use.
type Handle[O Opener] struct{}

func (Handle[O]) opener() Opener { return *new(O) }

// Of returns the Opener of package boltlog. The argument is any *boltlog.Store, even a zero one.
func Of(store interface{ opener() Opener }) Opener { return store.opener() }
