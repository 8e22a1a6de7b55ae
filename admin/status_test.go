package admin

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Scripts read these names, so they stay.
func TestStatusOfALeader(t *testing.T) {
	out := httptest.NewRecorder()
	reply(out, 200, statusOf(&node.Status{
		ID: "n1", Group: "default", Role: node.Leader, Term: 7, Leader: raft.Peer{ID: "n1"},
		First: 801, Last: 1000, Durable: 1000, Commit: 998, Applied: 997,
		Configuration: raft.Configuration{
			Index: 12, Life: 0xfeed, Origin: 0xab,
			Voters:   []raft.Peer{{ID: "n1", Addr: "10.0.0.1:7000", Priority: 5}},
			Learners: []raft.Peer{{ID: "n3", Addr: "10.0.0.3:7000"}},
			Outgoing: []raft.Peer{{ID: "n2", Addr: "10.0.0.2:7000"}},
		},
		Snapshot: raft.SnapshotMeta{
			Last: raft.LogID{Term: 7, Index: 900}, Bytes: 4096,
			Time: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC),
		},
		Peers: []node.PeerStatus{
			{ID: "n2", State: node.StateReplicate, Match: 998, LastHeard: 3 * time.Millisecond},
			{ID: "n3", State: node.StateSnapshot, LastHeard: 2 * time.Second, InstallingBytes: 1024,
				Installing: raft.SnapshotMeta{Bytes: 4096}},
		},
		PendingChange: &node.PendingChange{Target: raft.Configuration{
			Voters: []raft.Peer{{ID: "n1", Addr: "10.0.0.1:7000"}},
		}, CatchingUp: []raft.PeerID{"n4"}},
		TransferTarget: "n2",
	}, node.Health{
		Leads: true, CanCommit: true, Unconfirmed: []raft.PeerID{"n2"},
		Problems: []node.Finding{
			{Member: "n3", Kind: "behind", Text: "copies a snapshot: 1024 of 4096 bytes"},
		},
		Warnings: []node.Finding{{Kind: "time-ahead", Text: "why"}},
	}))
	require.Equal(t, `{
  "id": "n1",
  "group": "default",
  "life": "feed",
  "origin": "ab",
  "role": "leader",
  "leader": "n1",
  "term": 7,
  "problems": [],
  "log": {
    "first": 801,
    "last": 1000,
    "durable": 1000,
    "committed": 998,
    "applied": 997
  },
  "snapshot": {
    "index": 900,
    "time": "2030-01-02T03:04:05Z",
    "bytes": 4096
  },
  "configuration_index": 12,
  "members": [
    {
      "id": "n1",
      "addr": "10.0.0.1:7000",
      "role": "voter",
      "priority": 5,
      "durable": 1000,
      "applied": 997
    },
    {
      "id": "n3",
      "addr": "10.0.0.3:7000",
      "role": "learner",
      "last_heard": "2s",
      "problems": [
        "copies a snapshot: 1024 of 4096 bytes"
      ]
    },
    {
      "id": "n2",
      "addr": "10.0.0.2:7000",
      "role": "leaving voter",
      "durable": 998,
      "last_heard": "3ms"
    }
  ],
  "changing_to": "voters [n1=10.0.0.1:7000]",
  "catching_up": [
    "n4"
  ],
  "transfer_to": "n2",
  "health": {
    "ok": false,
    "leads": true,
    "can_commit": true,
    "spare": 0,
    "unconfirmed": [
      "n2"
    ],
    "problems": [
      {
        "member": "n3",
        "kind": "behind",
        "text": "copies a snapshot: 1024 of 4096 bytes"
      }
    ],
    "warnings": [
      {
        "kind": "time-ahead",
        "text": "why"
      }
    ]
  }
}
`, out.Body.String())
}
