package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// postNotices stores which groups are deleted, and which processes must not be given replicas.
func (k *replicaManager) postNotices(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	var b notice.Board
	err := json.Unmarshal([]byte(r.Form.Get("notices")), &b)
	if err := errors.Join(err, b.Validate(), k.checkAddressee(r.Form)); err != nil {
		return nil, badRequest(err)
	}
	if len(b.Deletions) > 0 && k.Start == nil {
		return nil, errUnmanaged
	}
	return map[string]bool{"stored": true}, k.notices.Post(ctx, b)
}

// free calls Replicas.Deleted, if set, and converts a panic into an error.
func (k *replicaManager) free(g raft.GroupID) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("admin.Replicas.Deleted has panicked: %v", p)
		}
	}()
	if k.Deleted == nil {
		return nil
	}
	return k.Deleted(g)
}

// freeDeleted runs the application's Replicas.Deleted callback under the group's lock. The Host calls it after removing
// its replica of a deleted group.
func (k *replicaManager) freeDeleted(g raft.GroupID) error {
	unlock, err := k.lock(context.Background(), g)
	if err != nil {
		return err
	}
	defer unlock()
	return k.free(g)
}

// checkNotices refuses to start a replica if its group was deleted, or if an operator has closed this process to new
// replicas. The request may have been planned before that was known.
func (k *replicaManager) checkNotices(b requestBasis) error {
	board := k.notices.Board()
	if board.Deleted(b.group, b.life) {
		return &refusal{fmt.Errorf("the group %s was deleted", b.group), http.StatusGone}
	}
	switch board.State(k.host.ID()) {
	case notice.Drained:
		return forbidden(fmt.Errorf("%s is drained, and takes no replicas until a rebalance names it",
			k.host.ID()))
	case notice.Retired:
		return forbidden(fmt.Errorf("%s is retired, and takes no replicas", k.host.ID()))
	}
	return nil
}
