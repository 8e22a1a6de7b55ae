package history

import (
	"fmt"
	"hash/fnv"
	"iter"
	"strconv"
	"time"
)

// This file says what each command of a [Shop] does. The same code runs on the members' Maps, and on the slices of the
// [model].

// Order is the argument of a command.
type Order struct {
	// ID is unique in the history. It is 0 for an alarm.
	ID   int
	Kind orderKind
	// Seed determines the keys and the values.
	Seed   uint64
	Ending ending
	// Recovers makes the command recover any panic.
	Recovers bool
}

type orderKind string

const (
	// putArticle sets one article, whose serial number others may have.
	putArticle orderKind = "put"
	// putMany sets and deletes articles, whose serial numbers are new.
	putMany orderKind = "put many"
	// sweep changes the stock while it loops over it.
	sweep orderKind = "sweep"
	// enqueue appends to the queue, and dequeue deletes entries from one of its ends.
	enqueue orderKind = "enqueue"
	dequeue orderKind = "dequeue"
	// requeue sets a key of the queue that may have been deleted.
	requeue    orderKind = "requeue"
	swapMaps   orderKind = "swap"
	clearMap   orderKind = "clear"
	startTimer orderKind = "start a timer"
	ringTimer  orderKind = "ring"
)

// orderKinds lists what clients send. Common kinds appear several times.
var orderKinds = []orderKind{putArticle, putArticle, putArticle, putArticle, putMany, putMany, putMany, sweep, sweep,
	enqueue, enqueue, dequeue, dequeue, requeue, swapMaps, clearMap, startTimer, startTimer}

// ending says what a command does after it has made its changes.
type ending string

const (
	succeeds ending = ""
	refuses  ending = "refuses"
	panics   ending = "panics"
)

// table is the part of typed.Map that orders use.
type table[K, V any] interface {
	get(K) (V, bool)
	set(K, V)
	Delete(K)
	Len() int
	scan(span[K]) iter.Seq2[K, V]
	clear()
}

// span selects all keys, or if bounded is set, those with from <= key < before.
type span[K any] struct {
	from, before        K
	bounded, descending bool
}

type tables struct {
	stock, spare  table[string, Article]
	queue, timers table[int, int]
	// swap exchanges the entries of stock and spare.
	swap func()
}

const (
	articleKeys = 48
	// maxQueue bounds the queue, and queueBurst is enough deleted keys in a row for a Map on disk to jump over them.
	maxQueue, queueBurst = 100, 50
)

// run makes the order's changes, and returns a hash of all that it has read.
func (o Order) run(t tables, now time.Time) uint64 {
	d, seen := newDice(o.Seed, 0), fnv.New64a()
	see := func(values ...any) { fmt.Fprintln(seen, values...) }
	// The keys differ in length, so a digest must sort them.
	anyKey := func() string { return strconv.Itoa(d.IntN(articleKeys)) }
	switch o.Kind {
	case putArticle:
		key := anyKey()
		see(t.stock.get(key))
		t.stock.set(key, Article{Serial: d.IntN(8), Shelf: d.IntN(4)})
	case putMany:
		for i := range d.IntN(16) {
			t.stock.set(anyKey(), Article{Serial: o.ID<<8 + i, Shelf: d.IntN(4)})
		}
		t.stock.Delete(anyKey())
		see(t.spare.get(anyKey()))
	case sweep:
		for key, a := range t.stock.scan(span[string]{anyKey(), anyKey(), d.oneIn(2), d.oneIn(2)}) {
			see(key, a)
			switch other := anyKey(); d.IntN(8) {
			case 0:
				t.stock.Delete(other)
			case 1:
				t.stock.Delete(key)
				t.stock.set(other, Article{Serial: a.Serial, Shelf: a.Shelf + 1})
			}
		}
	case enqueue:
		last, _ := endOf(t.queue, true)
		for i := range min(d.IntN(2*queueBurst), maxQueue-t.queue.Len()) {
			t.queue.set(last+1+i, o.ID)
		}
	case dequeue:
		fromBack := d.oneIn(4)
		for range d.IntN(queueBurst + 16) {
			key, ok := endOf(t.queue, fromBack)
			see(key, ok)
			t.queue.Delete(key)
		}
	case requeue:
		first, _ := endOf(t.queue, false)
		t.queue.set(first-d.IntN(queueBurst), o.ID)
	case swapMaps:
		t.swap()
	case clearMap:
		pick(d, []func(){t.stock.clear, t.spare.clear, t.queue.clear})()
		if d.oneIn(2) {
			t.stock.set(anyKey(), Article{Serial: o.ID << 8})
		}
	case startTimer:
		t.timers.set(int(now.Add(d.upTo(5*time.Second)).UnixMilli()), o.ID)
	case ringTimer:
		due, _ := endOf(t.timers, false)
		t.timers.Delete(due)
	}
	see(endOf(t.queue, false))
	see(t.stock.Len(), t.spare.Len(), t.queue.Len(), t.timers.Len())
	return seen.Sum64()
}

// endOf returns the first or the last key of a table.
func endOf(t table[int, int], last bool) (key int, ok bool) {
	for key := range t.scan(span[int]{descending: last}) {
		return key, true
	}
	return 0, false
}

// describe returns the length and the entries of each table.
func (t tables) describe() []string {
	return []string{describeTable(t.stock), describeTable(t.spare), describeTable(t.queue), describeTable(t.timers)}
}

func describeTable[K, V any](t table[K, V]) string {
	text := fmt.Append(nil, t.Len(), " entries:")
	for key, value := range t.scan(span[K]{}) {
		text = fmt.Appendf(text, " %v=%v", key, value)
	}
	return string(text)
}
