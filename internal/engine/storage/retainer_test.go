package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/engine/view"
	"github.com/jraft-go/jraft/internal/member"
)

func newRetainer(s *Stores) (*Retainer, *fakeLoop) {
	r, loop := new(Retainer), new(fakeLoop)
	r.Init(s, new(view.Latest), loop, nil)
	return r, loop
}

func TestArchiveExistsOnlyIfSomethingNeedsIt(t *testing.T) {
	for _, c := range []struct {
		name                       string
		options                    Options
		tracksSegments, hasArchive bool
	}{
		{"a plain state machine", Options{}, false, false},
		{"a plain state machine whose data expires", Options{ArchiveAge: time.Hour}, true, false},
		{"a state that can be recovered", Options{IsRecoverable: true}, true, true},
	} {
		r, _ := newRetainer(newStores(t, c.options))

		require.Equal(t, c.tracksSegments, r.NewArchive() != nil, c.name)
		require.Equal(t, c.hasArchive, r.HasArchive(), c.name)
	}
}

func TestLogIsShedOnceItsEntriesHaveExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const age = time.Hour
		s := newStores(t, Options{ArchiveAge: age})
		openWithCommands(t, s, 3)
		defer func() { require.NoError(t, s.Close()) }()
		r, loop := newRetainer(s)
		applied := new(member.Applied)
		applied.Advance(3)
		r.Start(applied, nil)

		r.Expire(retention.LifetimeOf(age))
		require.Zero(t, loop.shedTo)

		time.Sleep(age)
		r.Expire(retention.LifetimeOf(age))
		require.EqualValues(t, 3, loop.shedTo)
	})
}
