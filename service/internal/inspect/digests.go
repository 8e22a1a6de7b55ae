package inspect

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/jraft-go/jraft/internal/bridge"
)

// presence says whether a state has a record of another state. The values are printed.
type presence string

const (
	equal     presence = "equal"
	different presence = "different"
	absent    presence = "absent"
)

// digest stands for a record.
type digest struct {
	key   string
	value [sha256.Size]byte
}

func digestOf(r bridge.Record) digest {
	d := digest{r.Key, sha256.Sum256([]byte(r.Value))}
	if r.IsSorted {
		d.key = r.StoredKey
	}
	return d
}

// digests stores the digests of one state's records in a file, and then looks up the records of a second state.
//
// A typed.Map may exceed the memory. Both states list its entries in the same order, so one pass over the file finds them.
// Every other field is in memory anyway, so its digests are loaded too.
type digests struct {
	file *os.File
	out  *bufio.Writer
	size int64
	// sections locates each field's digests in the file.
	sections map[string]section
	// current belongs to the field of the last lookup.
	current *fieldDigests
}

type section struct{ offset, count int64 }

func newDigests(f *os.File) *digests {
	return &digests{file: f, out: bufio.NewWriter(f), sections: map[string]section{}}
}

// add stores a record's digest. The records of a field must follow each other.
func (d *digests) add(r bridge.Record) error {
	s := d.sections[r.Field]
	if s.count == 0 {
		s.offset = d.size
	}
	s.count++
	d.sections[r.Field] = s
	sum := digestOf(r)
	b := binary.AppendUvarint(d.out.AvailableBuffer(), uint64(len(sum.key)))
	n, err := d.out.Write(append(append(b, sum.key...), sum.value[:]...))
	d.size += int64(n)
	return err
}

// find looks up the next record of the second state.
func (d *digests) find(r bridge.Record) (presence, error) {
	if d.current == nil || d.current.name != r.Field {
		s := d.sections[r.Field]
		in := bufio.NewReader(io.NewSectionReader(d.file, s.offset, d.size-s.offset))
		d.current = &fieldDigests{name: r.Field, in: in, unread: s.count, unmatched: map[digest]int{}, keys: map[string]bool{}}
	}
	find := d.current.findUnsorted
	if r.IsSorted {
		find = d.current.findSorted
	}
	found, err := find(digestOf(r))
	if err != nil {
		return "", fmt.Errorf("read the temporary file: %w", err)
	}
	if found == different && r.InSlice && r.Key == "" {
		found = absent
	}
	return found, nil
}

// fieldDigests reads the digests of one field.
type fieldDigests struct {
	name   string
	in     *bufio.Reader
	unread int64
	// last is the digest that was read last, or nil.
	last *digest
	// unmatched counts equal digests, because a slice may have an element twice and lose it once. Like keys, it stays empty
	// for a sorted field.
	unmatched map[digest]int
	keys      map[string]bool
}

func (f *fieldDigests) readNext() error {
	n, err := binary.ReadUvarint(f.in)
	if err != nil {
		return err
	}
	b := make([]byte, n+sha256.Size)
	_, err = io.ReadFull(f.in, b)
	f.last = &digest{string(b[:n]), [sha256.Size]byte(b[n:])}
	f.unread--
	return err
}

func (f *fieldDigests) findSorted(want digest) (presence, error) {
	for f.unread > 0 && (f.last == nil || f.last.key < want.key) {
		if err := f.readNext(); err != nil {
			return "", err
		}
	}
	switch {
	case f.last == nil || f.last.key != want.key:
		return absent, nil
	case *f.last != want:
		return different, nil
	}
	return equal, nil
}

func (f *fieldDigests) findUnsorted(want digest) (presence, error) {
	for f.unread > 0 {
		if err := f.readNext(); err != nil {
			return "", err
		}
		f.unmatched[*f.last]++
		f.keys[f.last.key] = true
	}
	switch {
	case f.unmatched[want] > 0:
		f.unmatched[want]--
		return equal, nil
	case f.keys[want.key]:
		return different, nil
	}
	return absent, nil
}
