package boltlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/raft"
)

// This file validates a database's structure before bbolt opens it, because bbolt does not detect corrupt pages. It
// could revert to an older state, overwrite live pages, or crash the process with a memory fault. The stored values
// have separate checksums; see [record].

// The layout of bbolt's pages. Numbers are in the byte order of the machine.
const (
	pageHead = 16 // id (8), flags (2), count (2), number of overflow pages (4)
	// elementHead is the size of the header of one key in a page. In a leaf page, it has the flags, offset, key size
	// and value size. In a branch page, it has the offset, key size and child page.
	elementHead = 16
	// bucketHead is the size of a bucket's header: 8 bytes for the root page (0 for an inline bucket), and 8 for a
	// sequence number.
	bucketHead = 16

	branchPage   = 0x01
	leafPage     = 0x02
	metaPage     = 0x04
	freelistPage = 0x10

	metaMagic   = 0xED0CDAED
	metaVersion = 2
	// metaBytes is the size of the data in a meta page, including its trailing 8-byte checksum.
	metaBytes = 64
	manyFree  = 0xFFFF
)

var order = binary.NativeEndian

// checker verifies the structure of a bbolt file in one pass, and checks that each page is accounted for exactly
// once.
type checker struct {
	file     io.ReaderAt
	pageSize int64
	pages    uint64 // the number of pages in the file
	used     []bool // indexed by page id
	left     uint64 // the number of pages not yet accounted for
}

// checkFile returns the number of the last transaction in a bbolt file of that size. The error
// wraps [raft.ErrCorrupt] if the file is damaged.
func checkFile(file io.ReaderAt, size int64) (transaction uint64, err error) {
	c := &checker{file: file}
	newest, err := c.newestMeta(size)
	if err != nil {
		return 0, err
	}
	c.pages = order.Uint64(newest[40:])
	if c.pages < 4 || c.pages > uint64(size/c.pageSize) {
		return 0, damage("a file of %d bytes claims to have %d pages", size, c.pages)
	}
	c.used, c.left = make([]bool, c.pages), c.pages
	if err := c.take(0, 2); err != nil {
		return 0, err
	}
	if _, _, err := c.freelist(order.Uint64(newest[32:])); err != nil {
		return 0, err
	}
	if err := c.tree(order.Uint64(newest[16:]), nil, nil, c.bucket); err != nil {
		return 0, err
	}
	if c.left > 0 {
		return 0, damage("%d pages are neither free nor in use", c.left)
	}
	return order.Uint64(newest[48:]), nil
}

func damage(format string, args ...any) error {
	return fmt.Errorf("%w: %s", raft.ErrCorrupt, fmt.Sprintf(format, args...))
}

// newestMeta returns the newer of bbolt's two meta pages. It fails if either is damaged, because bbolt would silently
// use the other, and could lose the last transaction. A crash can't cause such damage, since the data fits in one
// sector.
func (c *checker) newestMeta(size int64) ([]byte, error) {
	var metas [2][]byte
	c.pageSize = 0
	for i := range metas {
		page := make([]byte, pageHead+metaBytes)
		if _, err := c.file.ReadAt(page, int64(i)*c.pageSize); err != nil {
			return nil, truncated(err)
		}
		m := page[pageHead:]
		if order.Uint64(page) != uint64(i) || order.Uint16(page[8:]) != metaPage ||
			order.Uint32(m) != metaMagic ||
			order.Uint64(m[56:]) != metaSum(m) || order.Uint64(m[48:])%2 != uint64(i) {
			return nil, damage("meta page %d has the wrong checksum", i)
		}
		if v := order.Uint32(m[4:]); v != metaVersion {
			return nil, format.Version("bbolt's own layout", v, metaVersion)
		}
		c.pageSize = int64(order.Uint32(m[8:]))
		metas[i] = m
	}
	even, odd := order.Uint64(metas[0][48:]), order.Uint64(metas[1][48:])
	if (even+1 != odd && odd+1 != even) || c.pageSize < 1024 || size < 4*c.pageSize {
		return nil, damage("the meta pages (transactions %d and %d) are inconsistent with each other or with the file size", even, odd)
	}
	if even > odd {
		return metas[0], nil
	}
	return metas[1], nil
}

func truncated(err error) error {
	if err == io.EOF {
		return damage("the file is truncated")
	}
	return err
}

// take marks n pages, starting at id, as accounted for. It fails if any of them is already marked.
func (c *checker) take(id, n uint64) error {
	if id >= c.pages || n > c.pages-id {
		return damage("page %d is outside the file", id)
	}
	for i := id; i < id+n; i++ {
		if c.used[i] {
			return damage("page %d is used twice", i)
		}
		c.used[i] = true
	}
	c.left -= n
	return nil
}

// read returns a page, with the overflow pages that belong to it.
func (c *checker) read(id uint64) ([]byte, error) {
	if id >= c.pages {
		return nil, damage("page %d is outside the file", id)
	}
	head := make([]byte, pageHead)
	if _, err := c.file.ReadAt(head, int64(id)*c.pageSize); err != nil {
		return nil, truncated(err)
	}
	n := 1 + uint64(order.Uint32(head[12:]))
	if order.Uint64(head) != id {
		return nil, damage("page %d claims to be page %d", id, order.Uint64(head))
	}
	if err := c.take(id, n); err != nil {
		return nil, err
	}
	page := make([]byte, int64(n)*c.pageSize)
	if _, err := c.file.ReadAt(page, int64(id)*c.pageSize); err != nil {
		return nil, truncated(err)
	}
	return page, nil
}

// freelist checks that free pages are not in use. It returns their IDs, and how many pages the list itself takes.
func (c *checker) freelist(id uint64) (free []uint64, listPages uint64, err error) {
	page, err := c.read(id)
	if err != nil {
		return nil, 0, err
	}
	ids, n := page[pageHead:], uint64(order.Uint16(page[10:]))
	if n == manyFree {
		n, ids = order.Uint64(ids), ids[8:]
	}
	if order.Uint16(page[8:]) != freelistPage || n > uint64(len(ids)/8) {
		return nil, 0, damage("page %d is not a list of %d free pages", id, n)
	}
	free = make([]uint64, n)
	for i := range free {
		free[i] = order.Uint64(ids[8*i:])
		if err := c.take(free[i], 1); err != nil {
			return nil, 0, err
		}
	}
	return free, uint64(int64(len(page)) / c.pageSize), nil
}

// visit is called with each element of a leaf.
type visit func(flags uint32, key, value []byte) error

// tree checks the B-tree rooted at page id. Its keys must be at least lo and less than hi. A nil bound is ignored.
func (c *checker) tree(id uint64, lo, hi []byte, f visit) error {
	page, err := c.read(id)
	if err != nil {
		return err
	}
	return c.elements(id, page, lo, hi, f)
}

// elements checks that the keys of a B-tree page are sorted and lie in [lo, hi), and then checks the child pages. It
// calls f for each key in a leaf.
func (c *checker) elements(id uint64, page, lo, hi []byte, f visit) error {
	flags, n := order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	if (flags != leafPage && flags != branchPage) || pageHead+n*elementHead > len(page) ||
		(flags == branchPage && n == 0) {
		return damage("page %d, with flags %x and %d elements, is not part of a tree", id, flags, n)
	}
	part := func(at int, offset, size uint32) ([]byte, bool) {
		from := uint64(at) + uint64(offset)
		if end := from + uint64(size); end <= uint64(len(page)) {
			return page[from:end], true
		}
		return nil, false
	}
	keys, children := make([][]byte, n), make([]uint64, n)
	for i := range n {
		at := pageHead + i*elementHead
		e := page[at:]
		// Decode the element as if this were a branch page. For a leaf page, the key is decoded again below.
		key, ok := part(at, order.Uint32(e), order.Uint32(e[4:]))
		children[i] = order.Uint64(e[8:])
		if flags == leafPage {
			key, ok = part(at, order.Uint32(e[4:]), order.Uint32(e[8:]))
		}
		if !ok || (i > 0 && bytes.Compare(keys[i-1], key) >= 0) ||
			(lo != nil && bytes.Compare(key, lo) < 0) || (hi != nil && bytes.Compare(key, hi) >= 0) {
			return damage("page %d, element %d: the key is out of order", id, i)
		}
		keys[i] = key
		if flags == branchPage {
			continue
		}
		value, ok := part(at, order.Uint32(e[4:])+order.Uint32(e[8:]), order.Uint32(e[12:]))
		if !ok {
			return damage("page %d, element %d: the value is outside the page", id, i)
		}
		if err := f(order.Uint32(e), key, value); err != nil {
			return err
		}
	}
	if flags == leafPage {
		return nil
	}
	for i, child := range children {
		next := hi
		if i+1 < n {
			next = keys[i+1]
		}
		if err := c.tree(child, keys[i], next, f); err != nil {
			return err
		}
	}
	return nil
}

// bucket checks a top-level bucket. The file has nothing else at the top, and no nested buckets.
func (c *checker) bucket(flags uint32, key, value []byte) error {
	if flags != 1 || len(value) < bucketHead {
		return damage("%q is not a bucket", key)
	}
	plain := func(flags uint32, inner, _ []byte) error {
		if flags != 0 {
			return damage("bucket %q has a nested bucket %q", key, inner)
		}
		return nil
	}
	if root := order.Uint64(value); root != 0 {
		return c.tree(root, nil, nil, plain)
	}
	page := value[bucketHead:]
	if len(page) < pageHead || order.Uint16(page[8:]) != leafPage {
		return damage("bucket %q has no page", key)
	}
	return c.elements(0, page, nil, nil, plain)
}
