package placement

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// addNotices records, in memory only, that groups are deleted or processes are out of service.
func (s *survey) addNotices(records notice.Board) {
	s.notices = s.notices.Merge(records)
	s.processes.Heed(s.notices)
}

// publish tells every process which groups are deleted and which processes are out of service, so that no single
// failure loses these facts. It returns each process's result.
func (s *survey) publish(ctx context.Context) map[raft.PeerID]error {
	ids := slices.Sorted(maps.Keys(s.processes))
	errs := make([]error, len(ids))
	forEach(len(ids), parallelSurvey, func(i int) {
		p := s.processes[ids[i]]
		records := s.notices.Without(p.Notices)
		if !p.Managed {
			records.Deletions = nil
		}
		if s.repair != nil {
			records.Processes = nil
		}
		errs[i] = s.postNotices(ctx, p.ID, records)
		if errs[i] == nil {
			p.Notices = p.Notices.Merge(records)
		}
	})
	results := map[raft.PeerID]error{}
	for i, id := range ids {
		results[id] = errs[i]
	}
	return results
}

func (s *survey) postNotices(ctx context.Context, to raft.PeerID, b notice.Board) error {
	if b.Empty() {
		return nil
	}
	// Marshal can't fail, because b contains only strings and numbers.
	text, _ := json.Marshal(b)
	form := url.Values{"id": {string(to)}, "notices": {string(text)},
		"timeout": {(requestTime - time.Second).String()}}
	u := s.urls[to].JoinPath("placement/notices")
	if err := s.send(ctx, http.MethodPost, u, form, &struct{}{}); err != nil {
		return fmt.Errorf("%s: %w", to, err)
	}
	return nil
}

// stateSteps maps each plan step that takes a process out of or back into service to the resulting state.
var stateSteps = map[string]notice.State{
	balance.StepDrain: notice.Drained, balance.StepRetire: notice.Retired,
	balance.StepResume: notice.Active,
}

// setState tells all processes whether the given process may hold replicas.
//
// That process must store the state. If it is unreachable, any other process suffices, because
// the planner merges the records of all processes.
func (s *survey) setState(ctx context.Context, id raft.PeerID, state notice.State) error {
	records := notice.Board{Processes: []notice.Process{{ID: id, State: state, Seq: s.notices.Next()}}}
	if err := records.Validate(); err != nil {
		return err
	}
	if s.notices.State(id) != state {
		s.addNotices(records)
	}
	if state == notice.Active && s.notices.State(id) != state {
		return fmt.Errorf("the plan is out of date: %s is retired", id)
	}
	results, failure := s.publish(ctx), errors.New("no process answers")
	if err, asked := results[id]; asked {
		return err
	}
	for _, other := range slices.Sorted(maps.Keys(results)) {
		failure = results[other]
		if failure == nil {
			break
		}
	}
	return failure
}

// deleteGroup tells all processes to record that a group is deleted. It refuses if the voters that can't be told could
// still form a quorum.
func (s *survey) deleteGroup(ctx context.Context, g raft.GroupID, life uint64) error {
	records := notice.Board{Deletions: []notice.Deletion{{Group: g, Life: life, Seq: s.notices.Next()}}}
	if err := records.Validate(); err != nil {
		return err
	}
	if err := s.processes.CheckEnd(g, len(s.unreachable)); err != nil {
		return err
	}
	if !s.notices.Deleted(g, life) {
		if err := s.processes.CheckDeletion(g, life, s.processes.TakesDeletions); err != nil {
			return err
		}
		s.addNotices(records)
	}
	results := s.publish(ctx)
	stores := func(id raft.PeerID) bool {
		return s.processes.TakesDeletions(id) && s.processes[id].Notices.Deleted(g, life)
	}
	err := s.processes.CheckDeletion(g, life, stores)
	if err == nil {
		return nil
	}
	ids := slices.Sorted(maps.Keys(results))
	if at := slices.IndexFunc(ids, stores); at >= 0 {
		err = fmt.Errorf("%s has stored the deletion, so any later run completes it, even if the group "+
			"serves until then. For now %w", ids[at], err)
	}
	for _, id := range ids {
		err = errors.Join(err, results[id])
	}
	return err
}

// confirm checks that all replicas have been moved off a process. It queries the cluster again, because a replica may
// have been added since planning.
func (c Cluster) confirm(ctx context.Context, id raft.PeerID) error {
	s, err := c.survey(ctx)
	if err != nil {
		return err
	}
	if left := s.processes.Remaining(id); len(left) > 0 {
		return fmt.Errorf("%s still has %d of the groups, such as %s", id, len(left), left[0])
	}
	return s.processes.CheckAbsence(id, len(s.unreachable))
}
