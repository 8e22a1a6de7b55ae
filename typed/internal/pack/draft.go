package pack

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"math"
	"reflect"
	"slices"
	"sort"

	"github.com/jraft-go/jraft/internal/kv"
)

// Draft is a partly encoded copy of a value. It defers most of the encoding, so that a snapshot blocks commands only
// briefly. Its methods finish the encoding, and must not be called concurrently.
//
// The original may change once [Type.Draft] returns. The Draft has copy-on-write snapshots of each typed.Map ([Table])
// and large typed.Log ([Pinner]), and shallow copies of large maps and slices. Elements that would need a deep copy are
// encoded at once, which is faster.
type Draft struct {
	piece
	typ   *Type
	zeros Zeros
	// copies holds the elements of large maps and slices as they were when the Draft was made. [Draft.Inspect] examines
	// these copies instead of the originals.
	copies map[collection]reflect.Value
	// view and refers are set by [Draft.ReadFrom] and [Draft.Refer].
	view   kv.View
	refers bool
}

// ReadFrom makes d read the entries of each typed.Map on disk from a view, so that d stays valid while the state
// changes; see btree.Snapshot.In.
func (d *Draft) ReadFrom(view kv.View) { d.view = view }

// piece is an incomplete encoding: the bytes written so far, and placeholders for the parts that will be inserted
// later.
type piece struct {
	b []byte
	// holes lists the offsets in b at which bytes must still be inserted, in ascending order.
	holes []hole
}

// hole is a placeholder in an encoding: an offset, and a function that later writes the bytes to insert there.
type hole struct {
	at   int
	fill func(*writer)
}

// collection identifies a map or slice by its type, address and length, for use as a map key.
type collection struct {
	typ     *Type
	address uintptr
	len     int
}

func collectionOf(t *Type, v reflect.Value) collection {
	return collection{t, v.Pointer(), v.Len()}
}

const (
	// large is the minimum length of a map or slice whose encoding a [Draft] postpones. Shorter collections are cheaper
	// to encode at once.
	large = 128
	// chunkBytes is how many bytes are written or read at once.
	chunkBytes = 64 << 10
)

// Draft quickly captures *v, and defers the slow parts of encoding it. [Draft.Save] later writes the same bytes that
// [Type.AppendWith] would write now.
func (t *Type) Draft(v any, z Zeros) (*Draft, error) {
	d, w := &Draft{typ: t, zeros: z, copies: map[collection]reflect.Value{}}, t.newWriter(z)
	w.draft = d
	w.value(t, reflect.ValueOf(v).Elem())
	d.piece = w.piece
	return d, w.err
}

// Finished returns a [Draft] for a value that is already fully encoded as b, so that no work is deferred.
func Finished(b []byte) *Draft { return &Draft{piece: piece{b: b}, typ: &Type{}} }

// Inspect searches *v for data that encoding would lose, like [Type.Inspect] without a size limit. *v must be unchanged
// since d was made from it. To return quickly, Inspect leaves the large maps and slices that d has copied to
// [Inspection.Losses].
func (d *Draft) Inspect(v any) *Inspection { return d.typ.inspect(v, math.MaxInt, d.copies) }

// Save writes the encoding, in chunks.
func (d *Draft) Save(ctx context.Context, to io.Writer) error {
	return d.finish(ctx, false, func(b []byte) error {
		_, err := to.Write(b)
		return err
	})
}

func (d *Draft) finish(ctx context.Context, skipTables bool, out func([]byte) error) error {
	w := d.typ.newWriter(d.zeros)
	w.skipTables = skipTables
	w.out = func(b []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return out(b)
	}
	if len(d.holes) == 0 {
		return w.out(d.b)
	}
	w.expand(d.piece, 0)
	w.flush(1)
	return w.err
}

// Check verifies d by decoding it into v. To save memory, it skips the entries of each typed.Map, which were verified
// when they were stored.
func (d *Draft) Check(ctx context.Context, v any) error {
	return d.read(ctx, true, func(r reader) error { return d.typ.decode(r, v) })
}

// CheckDraft is like [Outline.Check], but takes a partly encoded value instead of bytes. It returns an error if d can't
// be decoded as the named type of o.
func (o *Outline) CheckDraft(ctx context.Context, name []byte, d *Draft) error {
	return d.read(ctx, false, func(r reader) error { return o.checkNamed(name, r) })
}

// read calls f with a reader that produces the finished encoding on demand, in chunks.
func (d *Draft) read(ctx context.Context, skipTables bool, f func(reader) error) error {
	if len(d.holes) == 0 {
		return f(reader{b: d.b})
	}
	return readWritten(func(out func([]byte) error) error { return d.finish(ctx, skipTables, out) }, f)
}

// readWritten calls f with a reader of the chunks that write produces. write runs as a coroutine: it is paused after each
// chunk until f has read that chunk, so the whole encoding is never in memory.
func readWritten(write func(out func([]byte) error) error, f func(reader) error) error {
	var src chunks
	var stop func()
	src.next, stop = iter.Pull(func(yield func([]byte) bool) {
		src.err = write(func(b []byte) error {
			if !yield(b) {
				return errors.New("the reader has stopped")
			}
			return nil
		})
	})
	defer stop()
	return f(reader{src: &src})
}

// chunks is an io.Reader over the byte slices that next returns.
type chunks struct {
	next func() ([]byte, bool)
	rest []byte
	err  error
}

func (c *chunks) Read(p []byte) (int, error) {
	for more := true; len(c.rest) == 0; {
		c.rest, more = c.next()
		if c.err != nil {
			return 0, c.err
		} else if !more {
			return 0, io.EOF
		}
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// later leaves a placeholder at the current position of the output. When the encoding is completed, for example by
// [Draft.Save], the callback writes the bytes that belong there.
func (w *writer) later(fill func(*writer)) { w.holes = append(w.holes, hole{len(w.b), fill}) }

// flush passes the buffered bytes to w.out, if the buffer has reached the given size. It returns false once the writer
// has failed.
func (w *writer) flush(least int) bool {
	if w.out != nil && w.err == nil && len(w.b) >= least {
		w.fail(w.out(w.b))
		w.b = w.b[:0]
	}
	return w.err == nil
}

// expand writes the partial encoding p to w, starting at the given offset, and fills in its placeholders.
func (w *writer) expand(p piece, from int) {
	for _, h := range p.holes {
		w.b = append(w.b, p.b[from:h.at]...)
		if w.err == nil {
			h.fill(w)
		}
		from = h.at
	}
	w.b = append(w.b, p.b[from:]...)
}

// between returns the placeholders with from < offset <= to, which belong to the list or map element at those bytes.
//
// A placeholder on a boundary belongs to the preceding element, because every element begins with a length or a type
// code. (A typed.Map does not, but it can't be an element.)
func between(holes []hole, from, to int) []hole {
	after := func(at int) int {
		return sort.Search(len(holes), func(i int) bool { return holes[i].at > at })
	}
	return holes[after(from):after(to)]
}

// column is a copy of the keys or the elements of a large map or slice. It lets a [Draft] write them out later, even if
// the original has changed.
type column struct {
	typ   *Type
	depth int
	// slots is a slice of shallow copies of the keys or elements, to be encoded later. Types that would need a deep
	// copy are encoded at once instead, and use a single slot as scratch space.
	slots reflect.Value

	// The remaining fields hold elements that were encoded immediately, because a shallow copy would not protect them
	// from later changes. The bytes are split into chunks, and ends[i] is where element i ends.
	w      writer // writes the last chunk
	chunks []piece
	ends   []columnEnd
}

type columnEnd struct{ chunk, at int }

func (w *writer) newColumn(t *Type, goType reflect.Type, n int) *column {
	c := &column{typ: t, depth: w.depth, w: *w}
	c.w.piece = piece{}
	if !t.flat {
		c.ends, n = make([]columnEnd, 0, n), 1
	}
	c.slots = reflect.MakeSlice(reflect.SliceOf(goType), n, n)
	return c
}

// slot returns storage for a copy of a map's i-th key or element. The caller fills it, and passes it to [column.add].
func (c *column) slot(i int) reflect.Value {
	if !c.typ.flat {
		i = 0
	}
	return c.slots.Index(i)
}

func (c *column) add(v reflect.Value) {
	if c.typ.flat {
		return
	}
	// Start a new chunk when this one is full. A single growing buffer would be copied repeatedly.
	if len(c.w.b) >= chunkBytes {
		c.chunks = append(c.chunks, c.w.piece)
		c.w.piece = piece{b: make([]byte, 0, chunkBytes+chunkBytes/8)}
	}
	c.w.value(c.typ, v)
	c.ends = append(c.ends, columnEnd{len(c.chunks), len(c.w.b)})
}

// close stores the final chunk of c, and records any encoding error in w. Call it after adding the last element.
func (w *writer) close(c *column) {
	c.chunks = append(c.chunks, c.w.piece)
	w.fail(c.w.err)
}

func (c *column) write(w *writer, i int) {
	if c.typ.flat {
		w.depth = c.depth
		w.value(c.typ, c.slots.Index(i))
		return
	}
	end, from := c.ends[i], 0
	if i > 0 && c.ends[i-1].chunk == end.chunk {
		from = c.ends[i-1].at
	}
	chunk := c.chunks[end.chunk]
	w.expand(piece{chunk.b[:end.at], between(chunk.holes, from, end.at)}, from)
}

// noteCopy saves the copied elements of the map or slice v for [Draft.Inspect], so that they can be examined while
// commands modify v.
func (w *writer) noteCopy(t *Type, v reflect.Value, elems *column) {
	if t.elem.flat && !t.elem.inert {
		w.draft.copies[collectionOf(t, v)] = elems.slots
	}
}

// draftList copies the elements of the large slice v, and leaves a placeholder in the output. The copied elements are
// written there later, so v may change in the meantime.
func (w *writer) draftList(t *Type, v reflect.Value) {
	n := v.Len()
	elems := w.newColumn(t.elem, v.Type().Elem(), n)
	if t.elem.flat {
		reflect.Copy(elems.slots, v)
	}
	for i := 0; i < n && !t.elem.flat && elems.w.err == nil; i++ {
		elems.add(v.Index(i))
	}
	w.close(elems)
	w.noteCopy(t, v, elems)
	w.later(func(w *writer) {
		for i := 0; i < n && w.flush(chunkBytes); i++ {
			elems.write(w, i)
		}
	})
}

// draftMap copies the entries of the large map v, and leaves a placeholder in the output. The copied entries are sorted
// and written there later, so v may change in the meantime.
func (w *writer) draftMap(t *Type, v reflect.Value) {
	n := v.Len()
	keys, elems := w.newColumn(t.key, v.Type().Key(), n), w.newColumn(t.elem, v.Type().Elem(), n)
	for i, entry := 0, v.MapRange(); entry.Next() && elems.w.err == nil; i++ {
		key, elem := keys.slot(i), elems.slot(i)
		key.SetIterKey(entry)
		elem.SetIterValue(entry)
		keys.add(key)
		elems.add(elem)
	}
	w.close(keys)
	w.close(elems)
	w.noteCopy(t, v, elems)
	// Sort the keys only once. The callback below runs whenever the encoding is produced, which may happen several
	// times: to verify it, and again to save it.
	var sorted *sortedKeys
	w.later(func(w *writer) {
		if sorted == nil {
			sorted = keys.sort(n)
		}
		w.fail(sorted.err)
		for i := 0; i < n && w.flush(chunkBytes); i++ {
			key := sorted.keys[i]
			w.b = append(w.b, sorted.b[key.from:key.to]...)
			elems.write(w, key.index)
		}
	})
}

type sortedKeys struct {
	b    []byte
	keys []encodedKey
	err  error
}

type encodedKey struct{ from, to, index int }

// sort encodes the n map keys in c, and sorts them by their encoded bytes.
func (c *column) sort(n int) *sortedKeys {
	w, keys := c.w, make([]encodedKey, n)
	w.piece, w.draft = piece{}, nil
	for i := range keys {
		from := len(w.b)
		c.write(&w, i)
		keys[i] = encodedKey{from, len(w.b), i}
	}
	slices.SortFunc(keys, func(a, b encodedKey) int {
		return bytes.Compare(w.b[a.from:a.to], w.b[b.from:b.to])
	})
	return &sortedKeys{w.b, keys, w.err}
}
