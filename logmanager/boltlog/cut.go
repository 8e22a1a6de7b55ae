package boltlog

import (
	"hash/fnv"
	"io"
	"slices"
)

// bbolt has no call that lowers the number of pages in its file. So this file writes that one transaction, in bbolt's
// format and in bbolt's order: a new list of free pages into free pages, a sync, the older meta page, and a sync. Until
// the meta page is durable, the previous transaction is intact.

// pageFile is the part of [os.File] that a cut uses.
type pageFile interface {
	io.ReaderAt
	io.WriterAt
	Sync() error
}

// cutFile drops the free pages after the last used page of a bbolt file, and returns the number of the new transaction.
// It does not truncate the file. The size of all pages, and the number of free ones, are those that bbolt reports. No
// transaction may be open, and bbolt must open the file anew before its next one.
func cutFile(f pageFile, size int64, freePages int) (transaction uint64, err error) {
	c := &checker{file: f}
	meta, err := c.newestMeta(size)
	if err != nil {
		return 0, err
	}
	c.pages = order.Uint64(meta[40:])
	if c.pages != uint64(size/c.pageSize) {
		return 0, damage("the file claims to have %d pages, but should have %d", c.pages, size/c.pageSize)
	}
	c.used, c.left = make([]bool, c.pages), c.pages
	if err := c.take(0, 2); err != nil {
		return 0, err
	}
	oldList := order.Uint64(meta[32:])
	free, listPages, err := c.freelist(oldList)
	if err != nil {
		return 0, err
	}
	if len(free) != freePages {
		return 0, damage("the file lists %d free pages, but should list %d", len(free), freePages)
	}
	transaction = order.Uint64(meta[48:])
	plan, ok := planCut(c.pages, uint64(c.pageSize), free, oldList, listPages)
	if !ok {
		return transaction, nil
	}

	if err := writeDurably(f, plan.encodeList(c.pageSize), int64(plan.list)*c.pageSize); err != nil {
		return 0, err
	}
	transaction++
	if err := writeDurably(f, plan.encodeMeta(meta, transaction), int64(transaction%2)*c.pageSize); err != nil {
		return 0, err
	}
	return transaction, nil
}

func writeDurably(f pageFile, data []byte, offset int64) error {
	if _, err := f.WriteAt(data, offset); err != nil {
		return err
	}
	return f.Sync()
}

// cutPlan describes the file after a cut.
type cutPlan struct {
	pages uint64
	// free are the IDs of the free pages, in ascending order. Their list takes listPages pages, starting at page list.
	free            []uint64
	list, listPages uint64
}

// planCut plans the cut of a file with so many pages. The pages of the old list become free, but the new list must not
// overwrite them. The result is false if a cut would not make the file smaller.
func planCut(pages, pageSize uint64, free []uint64, oldList, oldListPages uint64) (cutPlan, bool) {
	slices.Sort(free)
	unused := slices.Clone(free)
	for i := range oldListPages {
		unused = append(unused, oldList+i)
	}
	slices.Sort(unused)
	end := pages
	for i := len(unused) - 1; i >= 0 && unused[i] == end-1; i-- {
		end--
	}

	// The place of the list decides how many pages it lists, and so how long it is.
	for listPages := uint64(1); ; {
		list, ok := firstRun(free, listPages)
		if !ok {
			return cutPlan{}, false
		}
		plan := cutPlan{pages: max(end, list+listPages), list: list, listPages: listPages}
		for _, id := range unused {
			if id < plan.pages && (id < list || id >= list+listPages) {
				plan.free = append(plan.free, id)
			}
		}
		// One more number may be needed for the count; see manyFree.
		needed := (pageHead + 8*uint64(len(plan.free)+1) + pageSize - 1) / pageSize
		if needed <= listPages {
			return plan, plan.pages < pages
		}
		listPages = needed
	}
}

// firstRun returns the first of the lowest n consecutive numbers in ids, which are sorted and distinct.
func firstRun(ids []uint64, n uint64) (first uint64, ok bool) {
	for i := uint64(0); i+n <= uint64(len(ids)); i++ {
		if ids[i+n-1] == ids[i]+n-1 {
			return ids[i], true
		}
	}
	return 0, false
}

func (p cutPlan) encodeList(pageSize int64) []byte {
	b := make([]byte, pageHead, int64(p.listPages)*pageSize)
	order.PutUint64(b, p.list)
	order.PutUint16(b[8:], freelistPage)
	order.PutUint16(b[10:], uint16(min(len(p.free), manyFree)))
	order.PutUint32(b[12:], uint32(p.listPages-1))
	if len(p.free) >= manyFree {
		b = order.AppendUint64(b, uint64(len(p.free)))
	}
	for _, id := range p.free {
		b = order.AppendUint64(b, id)
	}
	return b[:cap(b)]
}

// encodeMeta returns the start of the meta page that follows the one with the data previous.
func (p cutPlan) encodeMeta(previous []byte, transaction uint64) []byte {
	page := make([]byte, pageHead+metaBytes)
	order.PutUint64(page, transaction%2)
	order.PutUint16(page[8:], metaPage)
	meta := page[pageHead:]
	copy(meta, previous)
	order.PutUint64(meta[32:], p.list)
	order.PutUint64(meta[40:], p.pages)
	order.PutUint64(meta[48:], transaction)
	order.PutUint64(meta[56:], metaSum(meta))
	return page
}

// metaSum computes the checksum of a meta page's data.
func metaSum(meta []byte) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write(meta[:metaBytes-8]) // a hash never fails
	return sum.Sum64()
}
