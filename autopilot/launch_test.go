package autopilot_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

func (s *site) launch(ids string) {
	s.Helper()
	for _, id := range ids {
		p, err := autopilot.Launch(s.Context(), s.member(id), s.Options)
		require.NoError(s, err)
		s.pilots[id-'0'] = p
	}
}

func (s *site) bootstrap(id rune) error {
	ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
	defer cancel()
	return s.pilots[id-'0'].Bootstrap(ctx)
}

func (s *site) wait(ids string) {
	s.Helper()
	for _, id := range ids {
		_, err := s.pilots[id-'0'].Wait()
		require.NoError(s, err)
	}
}

func (s *site) staySeeking(ids string) {
	s.Helper()
	time.Sleep(20 * time.Second)
	for _, id := range ids {
		p := s.pilots[id-'0']
		_, seeking := p.Member()
		require.True(s, seeking)
		require.Nil(s, p.Node())
		require.Contains(s, p.Doing(), "run raftctl bootstrap once")
	}
}

func TestBootstrapCreatesOneGroup(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.template.Bootstrap, s.DeadAfter = node.BootstrapNever, 0
		s.launch("01")
		err := s.bootstrap('0')
		require.ErrorIs(s, err, context.DeadlineExceeded)
		require.ErrorContains(s, err, "needs 3 machines, and this one knows of 2")
		s.launch("23")
		s.staySeeking("0123") // the order has ended with its call

		require.NoError(s, s.bootstrap('3'), "any machine takes the order")
		s.wait("0123")
		life := s.await("012", "3").Node().Status().Configuration.Life

		s.wipe("2")
		s.launch("2")
		require.NoError(s, s.bootstrap('2'), "it finds the group")
		require.Equal(s, life, s.await("012", "3").Node().Status().Configuration.Life)

		s.stop("3")
		s.wipe("012")
		s.launch("012") // with the settings of the first day
		s.staySeeking("012")
	})
}

func TestBootstrapOnSeveralMachinesCreatesOneGroup(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.template.Bootstrap = node.BootstrapNever
		s.launch("01234")
		errs := make(chan error)
		for _, id := range "024" {
			go func() { errs <- s.bootstrap(id) }()
		}
		require.NoError(s, errors.Join(<-errs, <-errs, <-errs))
		s.wait("01234")
		s.await("012", "34")
	})
}

func TestLaunchedMachineWithoutAGroup(t *testing.T) {
	inSite(t, func(s *site) {
		s.Expect = 0
		s.launch("0")
		p := s.pilots[0]
		time.Sleep(time.Second)
		require.Contains(s, p.Doing(), "may not found one")
		require.ErrorIs(s, s.bootstrap('0'), errors.ErrUnsupported)
		s.stop("0")
		n, err := p.Wait()
		require.Nil(s, n)
		require.ErrorIs(s, err, context.Canceled)
		require.Equal(s, err.Error(), p.Doing())
	})
}
