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
)

// Draft is a partly encoded copy of a value. It splits encoding into two phases, so that a snapshot blocks commands
// only briefly. Creating the Draft is quick, and the original may change afterwards. The Draft's methods, which must
// not be called concurrently, do the slow work:
//
//   - Encoding a typed.Map ([Table]) or a large typed.Log ([Pinner]) from its copy-on-write snapshot.
//   - Sorting a large map.
//   - Encoding the keys and elements of a large map or slice, if a shallow copy captures them. Other elements are
//     encoded at once, which is the fastest way to copy everything that they refer to.
type Draft struct {
	piece
	typ   *Type
	zeros Zeros
	// copies holds the elements of large maps and slices as they were when the Draft was made. [Draft.Inspect] examines
	// these copies instead of the originals.
	copies map[collection]reflect.Value
}

// piece is a partial encoding. Its holes mark where deferred parts will be inserted.
type piece struct {
	b     []byte
	holes []hole // sorted by offset
}

// hole is a placeholder in an encoding: an offset, and a function that later writes the bytes to insert there.
type hole struct {
	at   int
	fill func(*writer)
}

// collection identifies a map or slice.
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

// Draft starts encoding the value that v points to. The finished bytes equal those of [Type.AppendWith].
func (t *Type) Draft(v any, z Zeros) (*Draft, error) {
	d, w := &Draft{typ: t, zeros: z, copies: map[collection]reflect.Value{}}, t.newWriter(z)
	w.draft = d
	w.value(t, reflect.ValueOf(v).Elem())
	d.piece = w.piece
	return d, w.err
}

// Finished wraps bytes that are already completely encoded in a Draft.
func Finished(b []byte) *Draft { return &Draft{piece: piece{b: b}, typ: &Type{}} }

// Inspect searches all of *v for data that encoding would lose; see [Type.Inspect]. *v must be the value from which d
// was made, and must not have changed since. Collections that d has copied are searched later, by [Inspection.Losses].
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

// Check verifies that the encoded state in d can be decoded, by decoding it into v. It skips the entries of typed.Maps:
// each was verified when it was stored, and decoding them all could take much memory.
func (d *Draft) Check(ctx context.Context, v any) error {
	return d.read(ctx, true, func(r reader) error { return d.typ.decode(r, v) })
}

// CheckDraft returns an error if the value encoded in d could not be decoded into the named type; see [Outline.Check].
func (o *Outline) CheckDraft(ctx context.Context, name []byte, d *Draft) error {
	return d.read(ctx, false, func(r reader) error { return o.checkNamed(name, r) })
}

// read calls f with a reader that produces the finished encoding on demand, in chunks.
func (d *Draft) read(ctx context.Context, skipTables bool, f func(reader) error) error {
	if len(d.holes) == 0 {
		return f(reader{b: d.b})
	}
	var src chunks
	var stop func()
	src.next, stop = iter.Pull(func(yield func([]byte) bool) {
		src.err = d.finish(ctx, skipTables, func(b []byte) error {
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
	err  error // the error that ended the encoding, if any
}

func (c *chunks) Read(p []byte) (int, error) {
	for more := true; len(c.rest) == 0; {
		if c.rest, more = c.next(); c.err != nil {
			return 0, c.err
		} else if !more {
			return 0, io.EOF
		}
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// later postpones a part of the encoding. It records the current offset, and fill writes the bytes that belong there
// when the [Draft] is finished.
func (w *writer) later(fill func(*writer)) { w.holes = append(w.holes, hole{len(w.b), fill}) }

// flush passes the buffer to w.out if it holds at least least bytes. It returns false once the writer has failed.
func (w *writer) flush(least int) bool {
	if w.out != nil && w.err == nil && len(w.b) >= least {
		w.fail(w.out(w.b))
		w.b = w.b[:0]
	}
	return w.err == nil
}

// expand writes the partial encoding p.b[from:], and inserts each deferred part (hole) at its offset.
func (w *writer) expand(p piece, from int) {
	for _, h := range p.holes {
		if w.b = append(w.b, p.b[from:h.at]...); w.err == nil {
			h.fill(w)
		}
		from = h.at
	}
	w.b = append(w.b, p.b[from:]...)
}

// between returns the holes with from < offset <= to. A hole is a place in an encoding where bytes will be inserted
// later. from and to delimit one encoded element of a list or map.
//
// A hole exactly at from belongs to the previous element, because every element writes at least a length or a type code
// before its first hole. A [Table] does not, but is never an element.
func between(holes []hole, from, to int) []hole {
	after := func(at int) int {
		return sort.Search(len(holes), func(i int) bool { return holes[i].at > at })
	}
	return holes[after(from):after(to)]
}

// column holds the keys or the elements of a large collection.
type column struct {
	typ   *Type
	depth int
	// slots is a slice of the values' Go type. If the type refers to no mutable memory (typ.flat), slots holds a copy
	// of every value, to be encoded later. Otherwise it has a single element, used as scratch space.
	slots reflect.Value

	// These fields are used for values that refer to mutable memory, and so must be encoded at once. The encoded bytes
	// are split into chunks, and ends[i] locates the end of value i.
	w      writer // writes the last chunk
	chunks []piece
	ends   []columnEnd
}

type columnEnd struct{ chunk, at int }

func (w *writer) newColumn(t *Type, goType reflect.Type, n int) *column {
	c := &column{typ: t, depth: w.depth, w: *w}
	if c.w.piece = (piece{}); !t.flat {
		c.ends, n = make([]columnEnd, 0, n), 1
	}
	c.slots = reflect.MakeSlice(reflect.SliceOf(goType), n, n)
	return c
}

// slot returns the variable into which the caller must copy the collection's i-th value, before passing it to
// [column.add].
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

// close finishes c after its last value was added. It moves c's write buffer into c.chunks, and passes any encoding
// error on to w.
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

// noteCopy saves elems, the copy of the elements of the map or slice v. [Draft.Inspect] can then examine the copy
// later, while v is being modified.
func (w *writer) noteCopy(t *Type, v reflect.Value, elems *column) {
	if t.elem.flat && !t.elem.inert {
		w.draft.copies[collectionOf(t, v)] = elems.slots
	}
}

// draftList captures the elements of the large slice v, so that they can be written later even if v changes.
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

// draftMap captures the entries of the large map v, so that they can be sorted and written later even if v changes.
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
	// Cache the sorted keys. The function below runs several times: once for each validation of the encoding, and once
	// to save it.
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
