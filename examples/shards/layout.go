package main

import (
	"fmt"
	"hash/crc32"

	"github.com/jraft-go/jraft/raft"
)

// layout is the file that all processes share. It stands in for your service discovery. It does not say where a
// shard's replicas are: only the configuration in the shard's own log does.
type layout struct {
	Shards    int       `json:"shards"` // never changes, because it decides where keys are
	Processes []process `json:"processes"`
}

type process struct {
	ID   raft.PeerID `json:"id"`
	Raft string      `json:"raft"` // host:port for the other processes
	HTTP string      `json:"http"` // host:port for clients and operators
	Zone string      `json:"zone,omitempty"`
}

const replicas = 3

// group names a shard. The name includes the number of shards, so a process with a wrong number
// finds no shard, instead of the wrong one.
func (l layout) group(shard int) raft.GroupID {
	return raft.GroupID(fmt.Sprintf("%02d-of-%d", shard, l.Shards))
}

func (l layout) groupOf(key string) raft.GroupID {
	return l.group(int(crc32.ChecksumIEEE([]byte(key)) % uint32(l.Shards)))
}

// founders returns the initial voters of a shard, which are consecutive processes in the file.
func (l layout) founders(shard int) (peers []raft.Peer) {
	for i := range replicas {
		p := l.Processes[(shard+i)%len(l.Processes)]
		peers = append(peers, raft.Peer{ID: p.ID, Addr: p.Raft})
	}
	return peers
}
