package typed_test

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file compares a Map and its indexes with a Go map that is scanned and sorted for every question.

var indexSeeds = flag.Uint64("index-seeds", 3, "how many seeds the tests of indexes and listings against a model play")

type (
	depot struct{ Parts, Spare typed.Map[partKey, part] }

	partKey struct {
		Shelf string
		Slot  int16
	}
	part struct {
		Key     partKey
		Serial  string
		Deleted bool
		Tags    []string
		Ports   []*port
		Maker   *maker
		Added   time.Time
		Addr    netip.Addr
		Hash    [2]byte
		Note    map[string]int
	}
	port struct {
		UDP    bool
		Number uint16
	}
	maker struct {
		Name string `codec:"N"`
	}
	makerAndTime struct {
		Name  string
		Added time.Time
	}

	// partEdits is the argument of the only command.
	partEdits struct {
		// Clear assigns the zero Map, and Detour makes the changes while the Map is in another field.
		Clear, Detour bool
		// Untag deletes the parts that have one of these tags, in a loop over the index.
		Untag  []string
		Delete []partKey
		Set    []part
		Fail   bool
	}
)

var (
	depotApp  = typed.New[depot](typed.Isolated())
	editParts = typed.Command(depotApp, "edit", (*depot).edit, typed.Errors(errAsked))
	errAsked  = errors.New("the test has asked for it")

	partsBySerial = typed.Index[string](depotApp, "serial", parts, "Serial",
		typed.Unique(), typed.Where("Serial"), typed.Where("!Deleted"))
	partsByPort  = typed.Index[port](depotApp, "port", parts, "Ports.UDP, Ports.Number", typed.Unique())
	partsByTag   = typed.Index[string](depotApp, "tag", parts, "Tags")
	partsByMaker = typed.Index[makerAndTime](depotApp, "maker", parts, "Maker.Name, Added")
	partsByAddr  = typed.Index[netip.Addr](depotApp, "addr", parts, "Addr", typed.Where("Tags"))
	partsByHash  = typed.Index[[2]byte](depotApp, "hash", parts, "Hash", typed.Where("Maker"))
)

func parts(d *depot) *typed.Map[partKey, part] { return &d.Parts }

func (d *depot) edit(_ raft.Entry, e partEdits) (int, error) {
	if e.Clear {
		d.Parts = typed.Map[partKey, part]{}
	}
	for _, tag := range e.Untag {
		for key := range partsByTag.Range(d, typed.Equal(tag)) {
			d.Parts.Delete(key)
		}
	}
	target := &d.Parts
	if e.Detour {
		d.Parts, d.Spare, target = d.Spare, d.Parts, &d.Spare
	}
	for _, key := range e.Delete {
		target.Delete(key)
	}
	for _, p := range e.Set {
		target.Set(p.Key, p)
	}
	if e.Detour {
		d.Parts, d.Spare = d.Spare, d.Parts
	}
	if e.Fail {
		return 0, errAsked
	}
	return d.Parts.Len(), nil
}

type depotModel map[partKey]part

// after returns the model after a command, or the error with which the command must fail.
func (before depotModel) after(e partEdits) (depotModel, error) {
	m := maps.Clone(before)
	maps.DeleteFunc(m, func(key partKey, p part) bool {
		return e.Clear || slices.Contains(e.Delete, key) ||
			slices.ContainsFunc(p.Tags, func(tag string) bool { return slices.Contains(e.Untag, tag) })
	})
	for _, p := range e.Set {
		m[p.Key] = p
	}
	switch {
	case e.Fail:
		return before, errAsked
	case hasDuplicate(m, serialsOf), hasDuplicate(m, portsOf):
		return before, typed.ErrDuplicate
	}
	return m, nil
}

func hasDuplicate[I comparable](m depotModel, keysOf func(part) []I) bool {
	owners := map[I]partKey{}
	for _, p := range m {
		for _, key := range keysOf(p) {
			if owner, taken := owners[key]; taken && owner != p.Key {
				return true
			}
			owners[key] = p.Key
		}
	}
	return false
}

func keyIf[I any](ok bool, key I) []I {
	if !ok {
		return nil
	}
	return []I{key}
}

func serialsOf(p part) []string { return keyIf(p.Serial != "" && !p.Deleted, p.Serial) }

func portsOf(p part) (all []port) {
	for _, port := range p.Ports {
		if port != nil {
			all = append(all, *port)
		}
	}
	return all
}

// partDice draws from few values, so that they collide, and prefers those that an encoding could confuse.
type partDice struct{ *rand.Rand }

func oneOf[T any](d partDice, values ...T) T { return values[d.IntN(len(values))] }

func (d partDice) text() (s string) {
	for range d.IntN(4) {
		s += oneOf(d, "a", "b", "\x00", "\x01", "\xff")
	}
	return s
}

func (d partDice) key() partKey {
	return partKey{d.text(), oneOf[int16](d, math.MinInt16, -1, 0, 1, 256)}
}

func (d partDice) port() port { return port{d.IntN(2) == 0, uint16(d.IntN(300) * d.IntN(3))} }

func (d partDice) time() time.Time {
	return oneOf(d, time.Time{}, time.Unix(-1, 5), time.Unix(0, 0), time.Unix(1e9, 1), time.Unix(1e9, 2), time.Unix(1<<35, 0)).UTC()
}

func (d partDice) addr() netip.Addr {
	return oneOf(d, netip.Addr{}, netip.AddrFrom4([4]byte{}), netip.AddrFrom4([4]byte{10, 0, 0, byte(d.IntN(3))}))
}

func (d partDice) hash() [2]byte {
	return [2]byte{oneOf[byte](d, 0, 1, 255), oneOf[byte](d, 0, 1, 255)}
}

func (d partDice) part() part {
	p := part{Key: d.key(), Serial: d.text() + d.text(), Deleted: d.IntN(4) == 0, Added: d.time(), Addr: d.addr(), Hash: d.hash()}
	p.Tags, p.Note = oneOf(d, nil, []string{}), oneOf(d, nil, map[string]int{"Serial": 1})
	for range d.IntN(4) {
		p.Tags = append(p.Tags, d.text())
	}
	for range d.IntN(6) - 3 {
		p.Ports = append(p.Ports, oneOf(d, nil, new(d.port()), new(d.port())))
	}
	p.Maker = oneOf(d, nil, &maker{d.text()}, &maker{d.text()})
	return p
}

func (d partDice) edits(m depotModel) partEdits {
	e := partEdits{Clear: d.IntN(300) == 0, Detour: d.IntN(10) == 0, Fail: d.IntN(8) == 0}
	e.Untag, e.Delete = keyIf(d.IntN(30) == 0, d.text()+"b"), keyIf(d.IntN(3) == 0, d.key())
	for range d.IntN(4) {
		e.Set = append(e.Set, d.part())
	}
	if keys := slices.SortedFunc(maps.Keys(m), comparePartKeys); len(keys) > 1 && d.IntN(4) == 0 {
		a, b := m[oneOf(d, keys...)], m[oneOf(d, keys...)]
		a.Serial, b.Serial, a.Ports, b.Ports = b.Serial, a.Serial, b.Ports, a.Ports
		e.Set = append(e.Set, a, b)
	}
	return e
}

func comparePartKeys(a, b partKey) int {
	return cmp.Or(cmp.Compare(a.Shelf, b.Shelf), cmp.Compare(a.Slot, b.Slot))
}

// partOrder describes the Map or one of its indexes, both to the model and by the methods under test.
type partOrder[I any] struct {
	keysOf  func(part) []I
	compare func(a, b I) int
	random  func(partDice) I
	// partial returns a range of the keys that resemble a key, and the same as a predicate. It may be nil.
	partial func(I) (typed.Range[I], func(I) bool)
	reader  partReader[I]
}

// partReader is an index, or [partsByKey].
type partReader[I any] interface {
	Range(*depot, typed.Range[I]) iter.Seq2[partKey, part]
	Page(*depot, typed.Range[I], typed.Cursor, int) (typed.Page[part], error)
	List(*depot, typed.Range[I], typed.Cursor, int, ...partFilter) (partPage, error)
	Count(*depot, typed.Range[I], ...partFilter) int
}

type (
	partFilter = func(partKey, part) bool
	partPage   = typed.Listing[partKey, part]
)

// partsByKey gives the Map the methods of an index.
type partsByKey struct{}

func (partsByKey) Range(d *depot, r typed.Range[partKey]) iter.Seq2[partKey, part] {
	return d.Parts.Range(r)
}

func (partsByKey) Page(d *depot, r typed.Range[partKey], c typed.Cursor, limit int) (typed.Page[part], error) {
	return d.Parts.Page(r, c, limit)
}

func (partsByKey) List(d *depot, r typed.Range[partKey], c typed.Cursor, limit int, f ...partFilter) (partPage, error) {
	return d.Parts.List(r, c, limit, f...)
}

func (partsByKey) Count(d *depot, r typed.Range[partKey], f ...partFilter) int {
	return d.Parts.Count(r, f...)
}

// partListing is a random range of a [partOrder].
type partListing struct {
	want  func(depotModel) []part
	read  func(*depot) iter.Seq2[partKey, part]
	page  func(*depot, typed.Cursor, int) (typed.Page[part], error)
	list  func(*depot, typed.Cursor, int, []partFilter) (partPage, error)
	count func(*depot, []partFilter) int
}

func (o partOrder[I]) listing(d partDice) partListing {
	var r typed.Range[I]
	like, from, before := o.random(d), o.random(d), o.random(d)
	resembles := func(I) bool { return true }
	if n := d.IntN(4); n == 0 {
		r, resembles = typed.Equal(like), func(key I) bool { return o.compare(key, like) == 0 }
	} else if n == 1 && o.partial != nil {
		r, resembles = o.partial(like)
	}
	hasFrom, hasBefore, sign := d.IntN(3) == 0, d.IntN(3) == 0, oneOf(d, 1, -1)
	if hasFrom {
		r = r.From(from)
	}
	if hasBefore {
		r = r.Before(before)
	}
	if sign < 0 {
		r = r.Reverse()
	}
	outside := func(key I) bool {
		return !resembles(key) || (hasFrom && o.compare(key, from) < 0) || (hasBefore && o.compare(key, before) >= 0)
	}
	compare := func(a, b I) int { return sign * o.compare(a, b) }
	want := func(m depotModel) (all []part) {
		first := map[partKey]I{}
		for _, p := range m {
			if keys := slices.DeleteFunc(slices.Clone(o.keysOf(p)), outside); len(keys) > 0 {
				all, first[p.Key] = append(all, p), slices.MinFunc(keys, compare)
			}
		}
		slices.SortFunc(all, func(a, b part) int {
			return cmp.Or(compare(first[a.Key], first[b.Key]), sign*comparePartKeys(a.Key, b.Key))
		})
		return all
	}
	return partListing{want,
		func(s *depot) iter.Seq2[partKey, part] { return o.reader.Range(s, r) },
		func(s *depot, c typed.Cursor, limit int) (typed.Page[part], error) {
			return o.reader.Page(s, r, c, limit)
		},
		func(s *depot, c typed.Cursor, limit int, f []partFilter) (partPage, error) {
			return o.reader.List(s, r, c, limit, f...)
		},
		func(s *depot, f []partFilter) int { return o.reader.Count(s, r, f...) }}
}

func textPrefix(prefix string) (typed.Range[string], func(string) bool) {
	return typed.Prefix(prefix), func(key string) bool { return strings.HasPrefix(key, prefix) }
}

var partOrders = []interface{ listing(partDice) partListing }{
	partOrder[partKey]{
		func(p part) []partKey { return []partKey{p.Key} }, comparePartKeys, partDice.key,
		func(like partKey) (typed.Range[partKey], func(partKey) bool) {
			return typed.Leading(like, 1), func(key partKey) bool { return key.Shelf == like.Shelf }
		},
		partsByKey{},
	},
	partOrder[string]{serialsOf, strings.Compare, partDice.text, textPrefix, partsBySerial},
	partOrder[string]{
		func(p part) []string { return p.Tags }, strings.Compare, partDice.text, textPrefix, partsByTag,
	},
	partOrder[port]{
		portsOf, func(a, b port) int {
			return cmp.Or(cmp.Compare(fmt.Sprint(a.UDP), fmt.Sprint(b.UDP)), cmp.Compare(a.Number, b.Number))
		},
		partDice.port,
		func(like port) (typed.Range[port], func(port) bool) {
			return typed.Leading(like, 1), func(key port) bool { return key.UDP == like.UDP }
		},
		partsByPort,
	},
	partOrder[makerAndTime]{
		func(p part) []makerAndTime {
			return keyIf(p.Maker != nil, makerAndTime{cmp.Or(p.Maker, &maker{}).Name, p.Added})
		},
		func(a, b makerAndTime) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Added.Compare(b.Added)) },
		func(d partDice) makerAndTime { return makerAndTime{d.text(), d.time().In(time.FixedZone("", 3600))} },
		func(like makerAndTime) (typed.Range[makerAndTime], func(makerAndTime) bool) {
			return typed.Leading(like, 1), func(key makerAndTime) bool { return key.Name == like.Name }
		},
		partsByMaker,
	},
	partOrder[netip.Addr]{
		func(p part) []netip.Addr { return keyIf(len(p.Tags) > 0, p.Addr) }, netip.Addr.Compare, partDice.addr, nil,
		partsByAddr,
	},
	partOrder[[2]byte]{
		func(p part) [][2]byte { return keyIf(p.Maker != nil, p.Hash) }, func(a, b [2]byte) int { return bytes.Compare(a[:], b[:]) },
		partDice.hash, nil, partsByHash,
	},
}

// partPager reads a listing page by page, while commands change it.
type partPager struct {
	partListing
	cursor typed.Cursor
	got    []part
	// unchanged holds the parts that no command has changed since the first page.
	unchanged depotModel
}

// turn reads the next page, and checks the whole listing if that page was the last.
func (p *partPager) turn(t *testing.T, s *depot, limit int) (done bool) {
	page := must(p.page(s, p.cursor, limit))
	require.True(t, len(page.Items) == limit || (len(page.Items) < limit && page.Next == ""), "a page of %d", len(page.Items))
	p.cursor, p.got = page.Next, append(p.got, page.Items...)
	if p.cursor != "" {
		return false
	}
	stable := slices.DeleteFunc(p.got, func(got part) bool {
		_, unchanged := p.unchanged[got.Key]
		return !unchanged
	})
	require.Equal(t, append([]part{}, p.want(p.unchanged)...), append([]part{}, stable...))
	return true
}

func depotOf(m fsm.StateMachine) *depot {
	return m.(interface{ TypedState() any }).TypedState().(*depot)
}

func TestIndexesMatchAModelThatScans(t *testing.T) {
	slow.Test(t)
	for seed := range *indexSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test ./typed -run 'TestIndexesMatchAModelThatScans/^%d$' -index-seeds %d", seed, seed+1)
				}
			})
			onBothStorages(t, func(t *testing.T, on storage) { playDepot(t, on, partDice{rand.New(rand.NewPCG(seed, 0))}) })
		})
	}
}

func playDepot(t *testing.T, on storage, d partDice) {
	// The first machine only ever applies commands. The second is often replaced by one that is restored.
	group, model := newDirect(t, on.machine(depotApp), depotApp.NewMachine()), depotModel{}
	var pager *partPager
	var pinned fsm.Saver
	var pinnedModel depotModel
	outcomes := map[error]int{}
	for range 400 {
		edits := d.edits(model)
		next, want := model.after(edits)
		count, err := editParts.Do(t.Context(), group, edits)
		require.ErrorIs(t, err, want)
		require.True(t, err != nil || count == len(next))
		outcomes[want]++
		if pager != nil {
			maps.DeleteFunc(pager.unchanged, func(key partKey, _ part) bool {
				_, kept := next[key]
				return !kept || (want == nil && slices.ContainsFunc(edits.Set, func(p part) bool { return p.Key == key }))
			})
		}
		model = next
		requireListing(t, d, depotOf(oneOf(d, group.machines...)), model)

		if pager == nil {
			pager = &partPager{partListing: oneOf(d, partOrders...).listing(d), unchanged: maps.Clone(model)}
		}
		if pager.turn(t, depotOf(oneOf(d, group.machines...)), 1+d.IntN(20)) {
			pager = nil
		}
		switch n := d.IntN(40); {
		case n == 0:
			group.machines[1] = on.restored(depotApp, oneOf(d, group.machines...))
			require.Equal(t, digestOf(group.machines[0]), digestOf(group.machines[1]))
		case n < 4 && pinned == nil:
			pinned, pinnedModel = must(oneOf(d, group.machines...).Snapshot()), model
		case n < 4:
			m := on.machine(depotApp)
			require.NoError(t, m.Restore(streamOf(written(pinned, nil))))
			requireListing(t, d, depotOf(m), pinnedModel)
			pinned = nil
		}
	}
	if pinned != nil {
		pinned.Release()
	}
	require.Len(t, outcomes, 3, "commands have succeeded, and have failed in both ways")
}

func requireListing(t *testing.T, d partDice, s *depot, model depotModel) {
	t.Helper()
	l := oneOf(d, partOrders...).listing(d)
	var got []part
	for key, p := range l.read(s) {
		if key != p.Key {
			t.Fatalf("the key %+v comes with the value of %+v", key, p.Key)
		}
		got = append(got, p)
	}
	require.Equal(t, l.want(model), got)
}
