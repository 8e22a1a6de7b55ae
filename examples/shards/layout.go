package main

import (
	"fmt"
	"hash/crc32"

	"github.com/jraft-go/jraft/raft"
)

// layout is the file that all processes share. It stands in for your service discovery. It does not say where a
// shard's replicas are: only the configuration in the shard's own log does.
type layout struct {
	// Shards is the number of shards. It must never change, because a key's shard is its hash modulo this number.
	Shards    int       `json:"shards"`
	Processes []process `json:"processes"`
}

type process struct {
	ID raft.PeerID `json:"id"`
	// Raft is the host:port on which the process listens for Raft messages.
	Raft string `json:"raft"`
	HTTP string `json:"http"` // host:port for clients and operators
	Zone string `json:"zone,omitempty"`
}

const replicas = 3

// group returns the ID of a shard's Raft group, such as "03-of-16". The ID includes the shard count, so a process with
// a misconfigured count finds no group, instead of sending keys to the wrong shard.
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
