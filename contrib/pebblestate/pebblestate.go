// Package pebblestate keeps the Maps of a typed state machine, and their indexes, on disk, so that they may outgrow
// the memory. It takes one setting, and no change to the commands:
//
//	config.Node.State = pebblestate.New(pebblestate.Cache(256 << 20))
//
// The files are a [Pebble] database below the member's directory. Each member chooses for itself, so a service moves to
// disk, and back, by a rolling restart. See https://github.com/jraft-go/jraft/blob/main/docs/service/STATE_ON_DISK.md.
//
// No fault of the disk ends the process. While the disk is full, reads go on and writes wait. Without file descriptors,
// both wait, for up to five minutes. Any other fault stops the member. If that fault was in a read, the next start
// verifies all files, and sets them aside if they are damaged. The leader then refills the member. To find damage before
// a request does, a member reads all its files once a day, and whenever the members compare their states.
//
// With cgo and the GNU C library, importing this package limits malloc to one arena, since the cache could otherwise
// take several times its size. To choose another limit, set MALLOC_ARENA_MAX.
//
// [Pebble]: https://github.com/cockroachdb/pebble
package pebblestate

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/jraft-go/jraft/node"
)

const (
	defaultCacheBytes = 128 << 20
	// The limits catch a size that was given in the wrong unit.
	minCacheBytes = 1 << 20
	maxCacheBytes = 1 << 42
)

// Option is a setting for [New].
type Option func(*engine)

// Cache sets how many bytes of the files each member caches in its own memory. The default is 128 MiB. With less than
// 1 MiB, the member refuses to start.
//
// The groups of a [node.Host] or of a cluster's process share one cache, of which each takes 64 KiB. Give them all the same
// size, because that of the first group to start counts.
//
// Reads are fastest if the cache holds the records that are in frequent use, and 4 bytes for each other record. Without
// cgo, the cache is part of Go's heap, which the garbage collector lets grow to twice its live size by default.
func Cache(bytes int64) Option { return func(e *engine) { e.cacheBytes = bytes } }

// New returns a value for [node.Options].State. Several members may share it; each has its own files. Each member
// from [node.Start] also has its own cache. The groups of a [node.Host] share one budget for memory, open files and
// compactions, which is meant for up to 512 of them.
func New(opts ...Option) node.StateStorage {
	e := engine{fs: vfs.Default, cacheBytes: defaultCacheBytes}
	for _, opt := range opts {
		opt(&e)
	}
	return e
}

type engine struct {
	fs         vfs.FS
	cacheBytes int64
}

// maxStores is how many replicas with a state on disk a Host accepts. Each takes memory and descriptors even while idle.
const maxStores = 512

// MaxStores implements kv.Sharing. Each store keeps two descriptors, and the tables take up to a quarter of all. The last
// quarter must stay free for the log and for connections, or the process could not even be reached to be drained.
func (engine) MaxStores() int { return min(maxStores, descriptorLimit()/4) }

// WithFS returns an engine that keeps its files in fs, such as [vfs.NewCrashableMem] below an errorfs. It is for this
// project's tests, which reach it by an assertion, and is no part of the API:
//
//	state := pebblestate.New().(interface{ WithFS(vfs.FS) node.StateStorage }).WithFS(fs)
//
// Stores also work inside a synctest bubble. To fill the disk, inject syscall.ENOSPC. Of the errors of reads, only
// syscall.EIO and its like count as damage, and only if they recur in the next OpenStore.
func (e engine) WithFS(fs vfs.FS) node.StateStorage {
	e.fs = fs
	return e
}
