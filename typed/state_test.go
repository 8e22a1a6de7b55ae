package typed_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"log/slog"
	"math/big"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// ledger embeds a state that saves itself, and has its own methods.
type ledger struct {
	Journal
	Balance int
}

func (l *ledger) Snapshot() (fsm.Saver, error)       { return l.Journal.Snapshot() }
func (l *ledger) Restore(r fsm.SnapshotReader) error { return l.Journal.Restore(r) }

func TestAnEmbeddedSnapshotLosesNoField(t *testing.T) {
	type (
		account struct {
			Journal
			Balance int
		}
		nested  struct{ account }
		pointer struct{ *Journal }
		guarded struct {
			Journal
			Lock    sync.Mutex
			Scratch int `codec:"-"`
			balance int
		}
	)
	const lost = "inherits Restore from typed_test.Journal, so its field Balance would be lost"
	require.Contains(t, panicOf(func() { typed.New[account]() }), lost)
	require.Contains(t, panicOf(func() { typed.New[nested]() }), lost)
	require.Contains(t, panicOf(func() { typed.New[pointer]() }), "is nil when its Restore is called")
	typed.New[ledger](typed.NoRollback())
	typed.New[struct{ ledger }](typed.NoRollback())

	app := typed.New[guarded](typed.NoRollback())
	set := typed.Command(app, "set", func(g *guarded, _ raft.Entry, n int) (none, error) {
		g.Scratch, g.balance = 1, n
		return none{}, nil
	})
	m := app.NewMachine()
	d := newDirect(t, m)
	must(set.Do(t.Context(), d, 0))
	require.Empty(t, m.(bridge.Machine).Losses())
	must(set.Do(t.Context(), d, 100))
	require.Contains(t, m.(bridge.Machine).Losses()[0], "guarded.balance is not saved")
}

func TestAMemberWarnsOfSharedMemory(t *testing.T) {
	type roles struct {
		Rights  map[string]map[string]bool
		Padding []*int
	}
	app := typed.New[roles](typed.NoRollback())
	pad := typed.Command(app, "pad", func(r *roles, _ raft.Entry, n int) (none, error) {
		r.Padding = make([]*int, n)
		return none{}, nil
	})
	grant := typed.Command(app, "grant", func(r *roles, _ raft.Entry, shared bool) (none, error) {
		r.Rights["staff"], r.Rights["ann"] = map[string]bool{}, map[string]bool{}
		if shared {
			r.Rights["ann"] = r.Rights["staff"]
		}
		return none{}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		n := rafttest.New(t, 1, app.NewMachine, rafttest.WithOptions(func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})).Node("n1")
		const want = "two values of roles.Rights[] share memory"
		must(grant.Do(t.Context(), n, true))
		require.Equal(t, "lossy-state", n.Health().Warnings[0].Kind)
		require.Contains(t, n.Health().Warnings[0].Text, want)
		must(grant.Do(t.Context(), n, false))
		require.Empty(t, n.Health().Warnings)

		// A large state is only inspected for a snapshot.
		must(pad.Do(t.Context(), n, 20_000))
		must(grant.Do(t.Context(), n, true))
		require.Empty(t, n.Health().Warnings)
		must(n.Snapshot(t.Context()))
		require.Contains(t, n.Health().Warnings[0].Text, want)
		require.Contains(t, log.String(), want)
	})
}

type (
	user  struct{ Name, Mail string }
	users struct {
		All    []*user
		byMail map[string]*user `codec:"-"`
	}
)

func (u *users) index() {
	u.byMail = map[string]*user{}
	for _, one := range u.All {
		u.byMail[one.Mail] = one
	}
}

func TestRebuild(t *testing.T) {
	app := typed.New[users](typed.NoRollback(), typed.Rebuild((*users).index))
	join := typed.Command(app, "join", func(u *users, _ raft.Entry, one *user) (none, error) {
		u.All, u.byMail[one.Mail] = append(u.All, one), one
		return none{}, nil
	})
	find := typed.Query(app, "find", func(u *users, mail string) (*user, error) {
		return u.byMail[mail], nil
	})
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, app.NewMachine, quiet)
		must(join.Do(t.Context(), g.Node("n1"), &user{"ann", "a@b"}))
		must(g.Node("n1").Snapshot(t.Context()))
		require.Empty(t, g.Node("n1").Health().Warnings)
		g.Restart("n1")
		require.Equal(t, "ann", must(find.Do(t.Context(), g.Node("n1"), "a@b")).Name)
		g.SameState()
	})
	require.Contains(t, panicOf(func() { typed.New[user](typed.Rebuild((*users).index)) }),
		"the function of Rebuild is a func(*typed_test.users), not a func(*typed_test.user)")
}

func TestABackupForWhichRebuildPanicsIsRefused(t *testing.T) {
	earlier, add := newShop[*user]()
	d := newDirect(t, earlier.NewMachine())
	must(add.Do(t.Context(), d, nil))
	later := typed.New[shop[*user]](typed.NoRollback(), typed.Rebuild(func(s *shop[*user]) {
		(&users{All: s.Orders}).index()
	}))
	err := later.NewMachine().(fsm.BackupChecker).CheckBackup(streamOf(snapshotOf(d.machines[0])))
	require.ErrorContains(t, err, "the function of typed.Rebuild panics")
}

func TestDataThatACodecLosesIsReported(t *testing.T) {
	type site struct{ Home url.URL }
	app := typed.New[site](typed.NoRollback(), typed.Codec(json.Marshal, json.Unmarshal))
	move := typed.Command(app, "move", func(s *site, _ raft.Entry, to url.URL) (none, error) {
		s.Home, s.Home.User = to, url.User("ann")
		return none{}, nil
	})
	d := newDirect(t, app.NewMachine())
	_, err := move.Do(t.Context(), d, url.URL{User: url.User("bob")})
	requireFails(t, err, callerr.ErrArgument, raft.NotAppended)
	must(move.Do(t.Context(), d, url.URL{Host: "a"}))
	require.Contains(t, d.machines[0].(bridge.Machine).Losses()[0], "site.Home is lost")
}

// readme:begin

// Amount stores a big.Int, whose fields are not exported.
type Amount struct{ *big.Int }

func (a Amount) MarshalBinary() ([]byte, error) {
	return cmp.Or(a.Int, new(big.Int)).MarshalText()
}

func (a *Amount) UnmarshalBinary(b []byte) error {
	a.Int = new(big.Int)
	return a.UnmarshalText(b)
}

// readme:end

// price is like the usual decimals, whose zero value is 0.
type price struct{ Amount }

func (p price) String() string { return string(must(p.MarshalBinary())) }

type (
	plainOrder    struct{ Item string }
	shop[O any]   struct{ Orders []O }
	discountOrder struct {
		Item     string
		Discount price
	}
)

func newShop[O any]() (*typed.App[shop[O]], *typed.CommandOf[O, int]) {
	app := typed.New[shop[O]](typed.NoRollback())
	return app, typed.Command(app, "order", func(s *shop[O], _ raft.Entry, o O) (int, error) {
		s.Orders = append(s.Orders, o)
		return len(s.Orders), nil
	})
}

func TestAnAddedFieldWithItsOwnEncodingLeavesTheOldReleaseAlone(t *testing.T) {
	before, _ := newShop[plainOrder]()
	after, order := newShop[discountOrder]()
	synctest.Test(t, func(t *testing.T) {
		release := before.NewMachine
		g := rafttest.New(t, 3, func() fsm.StateMachine { return release() }, quiet)
		g.Leader()
		release = after.NewMachine
		g.Restart("n3")
		time.Sleep(5 * time.Second)
		must(order.Do(t.Context(), g.Node("n3"), discountOrder{Item: "tea"}))
		require.Len(t, must(g.Node(g.Leader()).Verify(t.Context())).Agreed, 3)

		must(g.Node("n3").Snapshot(t.Context()))
		release = before.NewMachine
		g.Restart("n3")
		time.Sleep(5 * time.Second)
		require.Len(t, must(g.Node(g.Leader()).Verify(t.Context())).Agreed, 3)
	})
}

// 8c3307c8 wrote a zero field that does not come back as zero.
func TestZeroFieldsOf8c3307c8(t *testing.T) {
	const released = "\x82\xa8Discount\xc4\x010\xa4Item\xa3tea"
	app, order := newShop[discountOrder]()
	cmd := string(order.Encode(discountOrder{Item: "tea"}, typed.Key("k")))
	head, ok := strings.CutSuffix(cmd, "\x81\xa4Item\xa3tea")
	require.True(t, ok)
	old, current := app.NewMachine(), app.NewMachine()
	must(newDirect(t, current).Apply(t.Context(), order.Encode(discountOrder{Item: "tea"})))
	d := newDirect(t, old)
	must(d.Apply(t.Context(), []byte(head+released)))

	retry := must(order.Do(t.Context(), d, discountOrder{Item: "tea"}, typed.Key("k")))
	require.Equal(t, 1, retry)
	for _, m := range []fsm.StateMachine{old, current, restored(app.NewMachine(), current)} {
		require.True(t, bytes.HasSuffix(digestOf(m), []byte(released)))
	}
}
