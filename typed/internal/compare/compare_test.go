package compare

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type fakeMember struct {
	life     context.Context
	unstable atomic.Bool
	verified atomic.Int32
}

func (m *fakeMember) Life() context.Context                    { return m.life }
func (m *fakeMember) Go(f func())                              { go f() }
func (m *fakeMember) Logger() *slog.Logger                     { return slog.New(slog.DiscardHandler) }
func (m *fakeMember) HasPeers() bool                           { return true }
func (m *fakeMember) Digests() bool                            { return true }
func (m *fakeMember) HasUnstableEncoding(context.Context) bool { return m.unstable.Load() }

func (m *fakeMember) Verify(context.Context) error {
	m.verified.Add(1)
	return nil
}

// comparisonsIn returns how often the states are compared during the time d.
func (m *fakeMember) comparisonsIn(d time.Duration) int {
	time.Sleep(d)
	return int(m.verified.Swap(0))
}

func start(t *testing.T) (*Comparer, *fakeMember) {
	c, m := new(Comparer), &fakeMember{life: t.Context()}
	c.Enable(time.Minute)
	c.Start(m, "g/n1")
	return c, m
}

func TestAChangeCausesOneComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := start(t)
		require.Zero(t, m.comparisonsIn(time.Hour))

		c.SetChanged(true)
		require.Zero(t, m.comparisonsIn(29*time.Second))
		require.Equal(t, 1, m.comparisonsIn(62*time.Second))
		require.Zero(t, m.comparisonsIn(time.Hour))

		c.SetChanged(true)
		c.SetChanged(false)
		require.Zero(t, m.comparisonsIn(time.Hour), "another member has begun the comparison")
	})
}

func TestComparisonWaitsUntilItIsCheapAndReliable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := start(t)
		c.NoteRestore(time.Now().Add(-2 * maxComparedPause))
		require.Zero(t, m.comparisonsIn(time.Hour))

		m.unstable.Store(true)
		c.NotePause(time.Now(), false)
		require.Zero(t, m.comparisonsIn(time.Hour))

		m.unstable.Store(false)
		require.Equal(t, 1, m.comparisonsIn(time.Hour))
	})
}
