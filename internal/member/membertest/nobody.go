package membertest

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// nobody is a no-op implementation of [member.Host] and of the callbacks that report results. The simulation needs
// neither, because it reads each core.Output directly.
type nobody struct{}

func (nobody) Write(logmanager.Write)           {}
func (nobody) Send([]raft.Message)              {}
func (nobody) Fetch(core.Fetch)                 {}
func (nobody) Apply(time.Duration, *apply.Work) {}
func (nobody) Install(core.Install)             {}
func (nobody) Restored(snapshot.Reader)         {}
func (nobody) Discard(snapshot.Reader)          {}
func (nobody) Offer()                           {}
func (nobody) MakeRoom()                        {}
func (nobody) Try(*message.Trial)               {}
func (nobody) SaveForGap()                      {}
func (nobody) Skip(raft.LogID)                  {}
func (nobody) MadeRoom(time.Duration)           {}
func (nobody) SetTenure(member.Tenure)          {}

func (nobody) Ready(error)                    {}
func (nobody) Abandoned() bool                { return true }
func (nobody) AdminReplied(member.AdminReply) {}
func (nobody) Applied(raft.LogID, any, error) {}
func (nobody) Refused(raft.Outcome, error)    {}

// command is a command whose outcome nobody waits for.
type command struct {
	nobody
	proposal core.Proposal
}

func (c *command) Proposal(time.Duration) (core.Proposal, bool) { return c.proposal, true }

// installed is a stub of a snapshot reader, which has only metadata.
type installed struct {
	snapshot.Reader
	meta raft.SnapshotMeta
}

func (s installed) Meta() raft.SnapshotMeta { return s.meta }
