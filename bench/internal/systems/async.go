package systems

import (
	"context"
	"errors"

	"github.com/lni/dragonboat/v4"
	dclient "github.com/lni/dragonboat/v4/client"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
	"github.com/jraft-go/jraft/node"
)

// asynchronous is a system that has calls which don't wait for their result.
type asynchronous interface {
	submitter(workload.Cell) (workload.Submit, error)
}

// pipeline has the method of node.Session that a baseline may lack.
type pipeline interface {
	Submit(context.Context, []byte, func(node.Result, error), ...node.ApplyOption)
}

func (s *jraft) submitter(c workload.Cell) (workload.Submit, error) {
	submit := func(cmd []byte, done func(node.Result, error)) { s.node.Submit(cmd, done) }
	if c.Kind == workload.KindAsyncOnce {
		session, err := s.node.NewSession(context.Background())
		p, ok := any(session).(pipeline)
		if err != nil || !ok {
			return nil, errors.Join(errors.New("no session with Submit"), err)
		}
		submit = func(cmd []byte, done func(node.Result, error)) { p.Submit(context.Background(), cmd, done) }
	}
	return func(_ int, cmd []byte, done func(error)) {
		submit(cmd, func(_ node.Result, err error) { done(err) })
	}, nil
}

func (s *dragonboats) submitter(c workload.Cell) (workload.Submit, error) {
	isOnce := c.Kind == workload.KindAsyncOnce
	if isOnce && len(s.sessions) < c.Clients {
		if err := s.registerSessions(c.Clients); err != nil {
			return nil, err
		}
	}
	type proposal struct {
		session *dclient.Session
		request *dragonboat.RequestState
		err     error
		done    func(error)
	}
	// The collector ends with the process.
	proposals := make(chan proposal, c.Clients)
	go func() {
		for p := range proposals {
			err := completed(p.request, p.err)
			if isOnce {
				p.session.ProposalCompleted()
			}
			p.done(err)
		}
	}()
	return func(client int, cmd []byte, done func(error)) {
		p := proposal{session: s.session, done: done}
		if isOnce {
			p.session = s.sessions[client]
		}
		p.request, p.err = s.host.Propose(p.session, cmd, dragonboatTimeout)
		proposals <- p
	}, nil
}

func (s *dragonboats) registerSessions(count int) error {
	ctx, cancel := context.WithTimeout(context.Background(), dragonboatTimeout)
	defer cancel()
	s.sessions = make([]*dclient.Session, count)
	return testbed.ForEachConcurrently(count, 256, func(i int) (err error) {
		s.sessions[i], err = s.host.SyncGetSession(ctx, dragonboatShard)
		return err
	})
}
