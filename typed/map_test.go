package typed_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Two releases of a catalog. Their command adds a tag to an article, or deletes that.
type (
	plainCatalog struct{ Articles map[string]*article }
	mapCatalog   struct{ Articles typed.Map[string, *article] }
	article      struct {
		Tags    []string
		Changed time.Time
		Last    picky
	}
	tagging struct{ Key, Tag string }
)

func (a *article) tagged(e raft.Entry, tag string) *article {
	if a == nil {
		a = new(article)
	}
	a.Tags, a.Changed, a.Last = append(a.Tags, tag), e.Time, picky(tag)
	a.Tags[0] += "+" // in place
	return a
}

func (c *plainCatalog) tag(e raft.Entry, t tagging) (int, error) {
	if t.Tag == "" {
		delete(c.Articles, t.Key)
	} else {
		c.Articles[t.Key] = c.Articles[t.Key].tagged(e, t.Tag)
	}
	return len(c.Articles), nil
}

func (c *mapCatalog) tag(e raft.Entry, t tagging) (int, error) {
	if a, _ := c.Articles.Get(t.Key); t.Tag == "" {
		c.Articles.Delete(t.Key)
	} else {
		c.Articles.Set(t.Key, a.tagged(e, t.Tag))
	}
	return c.Articles.Len(), nil
}

func catalogs() (plain, ordered program, tag *typed.CommandOf[tagging, int]) {
	before, after := typed.New[plainCatalog](typed.NoRollback()), typed.New[mapCatalog](typed.NoRollback())
	typed.Command(before, "tag", (*plainCatalog).tag)
	return before, after, typed.Command(after, "tag", (*mapCatalog).tag)
}

func randomTagging(r *rand.Rand) tagging {
	return tagging{fmt.Sprint(r.IntN(400)), []string{"", "new", "used", "rare"}[r.IntN(4)]}
}

func TestSnapshotsOfAMapAndOfAGoMapAreEqualWhileBothChange(t *testing.T) {
	onBothStorages(t, testSnapshotsOfAMapAndOfAGoMapAreEqual)
}

func testSnapshotsOfAMapAndOfAGoMapAreEqual(t *testing.T, on storage) {
	plain, ordered, tag := catalogs()
	d, r := newDirect(t, plain.NewMachine(), on.machine(ordered)), rand.New(rand.NewPCG(1, 2))
	var saving sync.WaitGroup
	for range 12 {
		want, wantDigest := snapshotOf(d.machines[0]), digestOf(d.machines[0])
		for _, m := range d.machines {
			snapshot, digest := must(m.Snapshot()), must(m.(fsm.Digester).Digest())
			saving.Go(func() {
				got := written(snapshot, nil)
				if reader := plain.NewMachine(); on.onDisk {
					// A Map on disk writes its entries in the order of their keys.
					got = snapshotOf(must(reader, reader.Restore(streamOf(got))))
				}
				if !bytes.Equal(want, got) {
					t.Errorf("the snapshot of %T differs", m)
				}
			})
			defer func() { require.Equal(t, wantDigest, written(digest, nil)) }()
		}
		if r.IntN(3) == 0 {
			restored(d.machines[0], d.machines[1])
			require.NoError(t, d.machines[1].Restore(streamOf(want)))
		}
		for range 100 {
			must(tag.Do(t.Context(), d, randomTagging(r)))
		}
	}
	saving.Wait()
}

// firstRun ignores the error with which rafttest.Schema says that it has written its file.
type firstRun struct{ testing.TB }

func (firstRun) Error(...any) {}

func TestAGoMapBecomesAMapInARollingUpgrade(t *testing.T) {
	plain, ordered, tag := catalogs()
	file := filepath.Join(t.TempDir(), "schema.txt")
	rafttest.Schema(firstRun{t}, plain, file)
	rafttest.Schema(t, ordered, file) // fails for any difference

	synctest.Test(t, func(t *testing.T) {
		ctx, r := t.Context(), rand.New(rand.NewPCG(1, 2))
		g := newReleases(t, plain.NewMachine)
		for _, step := range []struct {
			program
			id raft.PeerID
		}{{ordered, "n3"}, {plain, "n3"}, {ordered, "n2"}, {ordered, "n1"}, {ordered, "n3"}} {
			for range 15 {
				g.Apply(tag.Encode(randomTagging(r)))
			}
			must(g.Node(step.id).Snapshot(ctx))
			g.deploy(step.NewMachine, step.id)
			g.requireAllRun()
			require.Len(t, must(g.Node("n1").Verify(ctx)).Agreed, 3)
			require.LessOrEqual(t, len(g.Node("n1").Status().Configuration.Schemas), 1)
		}
		g.SameState()
	})
}

func keysIn[K, V any](entries iter.Seq2[K, V]) (keys []K) {
	for key := range entries {
		keys = append(keys, key)
	}
	return keys
}

func TestRangesOfAMap(t *testing.T) {
	var m typed.Map[int64, []int64]
	require.Empty(t, keysIn(m.All()))
	for _, key := range []int64{5, math.MinInt64, 300, -1, math.MaxInt64, 0} {
		m.Set(key, []int64{key})
	}
	from := m.From(-1)
	require.Equal(t, []int64{math.MinInt64, -1, 0, 5, 300, math.MaxInt64}, keysIn(m.All()))
	require.Equal(t, []int64{-1, 0, 5, 300, math.MaxInt64}, keysIn(from))
	require.Equal(t, []int64{-1, 0, 5, 300, math.MaxInt64}, keysIn(from))
	require.Equal(t, []int64{0, -1, math.MinInt64}, keysIn(m.Before(5)))

	var seen [][]int64
	for key, value := range m.From(0) {
		seen = append(seen, value)
		m.Delete(5)
		m.Set(300, []int64{key, key})
		m.Set(key+1, nil) // this loop would never end if it saw them
	}
	require.Equal(t, [][]int64{{0}, {0, 0}, {math.MaxInt64}}, seen)
}

func TestACopyOfAMapIsTheSameMap(t *testing.T) {
	type state struct{ Open, Old typed.Map[string, int] }
	app := typed.New[state]()
	add := typed.Command(app, "add", func(s *state, _ raft.Entry, key string) (int, error) {
		open := s.Open
		open.Set(key, 1)
		return s.Open.Len(), nil
	})
	keep := typed.Command(app, "keep", func(s *state, _ raft.Entry, reset bool) (none, error) {
		s.Old = s.Open
		if reset {
			s.Open = typed.Map[string, int]{}
		}
		return none{}, nil
	})
	m := app.NewMachine()
	d := newDirect(t, m)
	losses := func() []string {
		snapshotOf(m)
		return m.(interface{ Losses() []string }).Losses()
	}

	require.Equal(t, 1, must(add.Do(t.Context(), d, "a")))
	must(keep.Do(t.Context(), d, true))
	require.Equal(t, 1, must(add.Do(t.Context(), d, "b")))
	require.Empty(t, losses())
	must(keep.Do(t.Context(), d, false))
	require.Contains(t, fmt.Sprint(losses()), "state.Old and state.Open share memory")
}

func TestOnlyCommandsChangeAMap(t *testing.T) {
	app := typed.New[section]()
	count := func(s *section, key string) (int, error) {
		if copied := s.Counts; key == "" {
			copied.Delete("a")
		} else {
			s.Counts.Set(key, 1)
		}
		return s.Counts.Len(), nil
	}
	query := typed.Query(app, "count", count)
	command := typed.Command(app, "count", func(s *section, _ raft.Entry, key string) (int, error) {
		return count(s, key)
	})
	synctest.Test(t, func(t *testing.T) {
		ctx, g := t.Context(), rafttest.New(t, 1, app.NewMachine, quiet)
		for i, before := range []func(){func() {}, func() {}, func() {
			must(g.Node("n1").Snapshot(ctx))
			g.Restart("n1")
		}} {
			before()
			for _, key := range []string{"", "new"} {
				require.Contains(t, panicOf(func() { _, _ = query.Do(ctx, leaderOf(g), key) }),
					"a query must change nothing")
			}
			require.Equal(t, i+1, must(command.Do(ctx, leaderOf(g), string(rune('a'+i)))))
		}
	})
}

// What has gone wrong with the trees and in-memory databases of other systems: a value is changed
// in place, a loop deletes what it visits, nodes are merged, and a snapshot is released early.
func TestMapChangesDoNotAffectAnEarlierSnapshot(t *testing.T) {
	type (
		value struct {
			List  []int
			Set   map[int]bool
			Count *int
		}
		state struct{ Values typed.Map[int, *value] }
	)
	const keys = 3000
	app := typed.New[state]()
	fill := typed.Command(app, "fill", func(s *state, _ raft.Entry, _ none) (_ none, _ error) {
		v := &value{[]int{0}, map[int]bool{}, new(0)}
		for key := range keys {
			v.List[0], *v.Count = key, key // after Set has got it
			s.Values.Set(key-keys/2, v)
		}
		return
	})
	drain := typed.Command(app, "drain", func(s *state, _ raft.Entry, _ none) (seen int, _ error) {
		for key, v := range s.Values.All() {
			if v.List[0] == seen && *v.Count == seen && len(v.Set) == 0 {
				seen++
			}
			v.List[0], v.Set[key], *v.Count = -1, true, -1
			s.Values.Delete(key)
		}
		return seen - s.Values.Len(), nil
	})
	d := newDirect(t, app.NewMachine())
	must(fill.Do(t.Context(), d, none{}))
	want := snapshotOf(d.machines[0])
	d.machines = append(d.machines, restored(app.NewMachine(), d.machines[0]))
	var pinned []fsm.Saver
	for _, m := range d.machines {
		pinned = append(pinned, must(m.Snapshot()))
		must(m.Snapshot()).Release()
	}
	require.Equal(t, keys, must(drain.Do(t.Context(), d, none{})))
	for _, saver := range pinned {
		require.Equal(t, want, written(saver, nil))
	}
}

type (
	counts     = typed.Map[string, int]
	section    struct{ Counts counts }
	savedMap   struct{ Counts counts }
	nestedMaps struct{ Inner typed.Map[string, nestedMaps] }
)

func (*savedMap) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (*savedMap) Restore(fsm.SnapshotReader) error { return nil }

func TestAMapIsRefusedWhereItWouldNotWork(t *testing.T) {
	const misplaced = " is a typed.Map, which can only be a field of the state"
	type (
		inMap struct {
			Main   section
			Others map[string]section
		}
		inPointer struct{ Counts *counts }
		ownKeys   struct{ Counts typed.Map[picky, int] }
		hidden    struct {
			Counts typed.Map[int, struct{ n int }]
		}
	)
	for want, register := range map[string]func(){
		"inMap.Others[].Counts" + misplaced:    func() { typed.New[inMap]() },
		"[]" + misplaced:                       func() { typed.New[[]counts]() },
		"inPointer.Counts" + misplaced:         func() { typed.New[inPointer]() },
		"nestedMaps.Inner[].Inner" + misplaced: func() { typed.New[nestedMaps]() },
		"ownKeys.Counts has keys of the type":  func() { typed.New[ownKeys]() },
		"hidden.Counts[].n is not exported":    func() { typed.New[hidden]() },
		"saves itself can't pin a typed.Map":   func() { typed.New[savedMap]() },
		"remove the option typed.Codec": func() {
			typed.New[section](typed.Codec(json.Marshal, json.Unmarshal))
		},
		"in the result, section.Counts" + misplaced: func() {
			typed.Query(typed.New[section](), "all", func(s *section, _ none) (section, error) {
				return *s, nil
			})
		},
	} {
		require.Contains(t, panicOf(register), want)
	}
}

func TestAnEmbeddedMapIsAField(t *testing.T) {
	type (
		embeds struct{ typed.Map[string, int] }
		plain  struct{ Map map[string]int }
	)
	before, after := typed.New[plain](typed.NoRollback()), typed.New[embeds](typed.NoRollback())
	typed.Command(before, "set", func(s *plain, _ raft.Entry, key string) (_ none, _ error) {
		s.Map[key] = 1
		return
	})
	set := typed.Command(after, "set", func(s *embeds, _ raft.Entry, key string) (_ none, _ error) {
		s.Set(key, 1)
		return
	})
	d := newDirect(t, before.NewMachine(), after.NewMachine())
	must(set.Do(t.Context(), d, "a"))
	require.Equal(t, snapshotOf(d.machines[0]), snapshotOf(d.machines[1]))
}

// readerStream is a snapshot whose bytes come from a reader.
type readerStream struct {
	fsm.SnapshotReader
	from io.Reader
}

func (s readerStream) Read(p []byte) (int, error) { return s.from.Read(p) }

// A restore decodes bytes before their checksum was compared.
func TestDamageIsNotTakenForAnotherFormat(t *testing.T) {
	_, ordered, _ := catalogs()
	m, damage := ordered.NewMachine(), errors.New("wrong checksum")
	b := append(snapshotOf(m), make([]byte, 100_000)...)
	err := m.Restore(readerStream{from: io.MultiReader(bytes.NewReader(b), iotest.ErrReader(damage))})
	require.Equal(t, damage, err)
}

// slowPin takes as long to pin itself as it was told.
type slowPin struct{ Pause time.Duration }

func (s *slowPin) Snapshot() (fsm.Saver, error) {
	time.Sleep(s.Pause)
	return fsm.Bytes(nil), nil
}

func (s *slowPin) Digest() (fsm.Saver, error)       { return s.Snapshot() }
func (s *slowPin) Restore(fsm.SnapshotReader) error { return nil }

// warnings is the output of a logger.
type warnings struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (w *warnings) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

func (w *warnings) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return string(w.text.Next(w.text.Len()))
}

func TestSnapshotPauseIsLoggedWithItsMethodAndRemedy(t *testing.T) {
	app := typed.New[slowPin]()
	slow := typed.Command(app, "slow", func(s *slowPin, _ raft.Entry, d time.Duration) (none, error) {
		s.Pause = d
		return none{}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		ctx, log := t.Context(), new(warnings)
		g := rafttest.New(t, 1, app.NewMachine, rafttest.WithOptions(func(o *node.Options) {
			o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}))
		n := g.Node(g.Leader())
		must(slow.Do(ctx, n, 50*time.Millisecond))
		must(n.Snapshot(ctx))
		require.NotContains(t, log.take(), "pause")

		must(slow.Do(ctx, n, 300*time.Millisecond))
		must(n.Verify(ctx))
		require.Regexp(t, "have waited.*method=Digest pause=300ms.*typed.Map", log.take())

		must(slow.Do(ctx, n, 3*time.Second))
		must(n.Snapshot(ctx))
		require.Regexp(t, "are waiting.*method=Snapshot pause=1s.*\n.*method=Snapshot pause=3s",
			log.take())
	})
}
