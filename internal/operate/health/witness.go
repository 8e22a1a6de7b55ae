package health

import (
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These are the kinds of health problems that involve a witness.
const (
	WitnessHigh = "witness-high"
	WitnessFull = "witness-full"
	WrongKind   = "wrong-kind"
)

// WitnessLog returns the ID and log size of the group's witness. Only the witness itself and the leader can know them;
// otherwise the ID is empty.
func WitnessLog(self raft.PeerID, s *core.Status) (raft.PeerID, message.WitnessLog) {
	if s.Witness.Limit > 0 {
		return self, s.Witness
	}
	for _, v := range s.Configuration.Voters {
		for i := range s.Peers {
			if p := &s.Peers[i]; v.Priority == raft.Witness && p.ID == v.ID && p.Witness.Limit > 0 {
				return p.ID, p.Witness
			}
		}
	}
	return "", message.WitnessLog{}
}

// judgeWitness checks the size of the witness's log, which grows while another voter is down. A full log blocks
// commands, so it warns early, at a quarter of the limit.
func (j *judge) judgeWitness() {
	id, log := WitnessLog(j.ID, j.Status)
	if id == "" || log.Bytes < log.Limit/4 || !j.hears(id) {
		return
	}
	keeps := fmt.Sprintf("the witness keeps %s of entries for %s", Size(log.Bytes), j.awaitedVoters())
	const advice = "start or replace that voter, or raise the witness's --witness-limit " +
		"(Snapshot.CatchUpBytes)"
	j.witnessFull = log.Full() && j.Status.Configuration.IsVoter(id)
	if j.witnessFull {
		j.problem(id, WitnessFull, "%s, and has reached its limit: %s", keeps, advice)
	} else {
		j.warn(id, WitnessHigh, "%s, and at %s the group refuses commands: %s", keeps, Size(log.Limit),
			advice)
	}
}

// hears reports whether the leader has heard from the member within the last election timeout.
func (j *judge) hears(id raft.PeerID) bool {
	for i := range j.Status.Peers {
		if p := &j.Status.Peers[i]; p.ID == id {
			return p.LastHeard < j.ElectionTimeout
		}
	}
	// id is not among the peers, so it is the local member.
	return true
}

// awaitedVoters names the non-witness voters that are failing or lagging. Only a leader knows them.
func (j *judge) awaitedVoters() string {
	var failing, trailing []string
	conf := &j.Status.Configuration
	for i := range j.Status.Peers {
		switch p := &j.Status.Peers[i]; {
		case !conf.IsVoter(p.ID) || conf.IsWitness(p.ID):
		case j.impaired(p.ID):
			failing = append(failing, string(p.ID))
		case p.Match < j.Status.Committed:
			trailing = append(trailing, string(p.ID))
		}
	}
	// Report lagging voters only if none is failing, because some lag is normal under load.
	if len(failing) == 0 {
		failing = trailing
	}
	if len(failing) == 0 {
		return "a full voter that is down or behind"
	}
	return strings.Join(failing, " or ")
}

// Size formats a number of bytes for display.
func Size(bytes int64) string {
	switch {
	case bytes >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	case bytes >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%d KiB", bytes>>10)
}
