package btree

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
)

// bySerial is a unique index of the results of serial.
type bySerial struct{ byValue }

func (bySerial) Split(position string) (string, string) { return position[:6], position[6:] }

func serial(n int) []byte { return fmt.Appendf(nil, "%06d", n) }

// Filters are filled, outgrown and lost at any stage of a checkpoint.
func TestFilterHidesNoDuplicate(t *testing.T) {
	defer func(usual int) { keysPerStep = usual }(keysPerStep)
	keysPerStep = 16
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r, keys := rand.New(rand.NewPCG(seed, 0)), []int{20, 200}[seed%2]
			d, _ := openDisk(t, &kvtest.Disk{})
			defer d.Close()
			var onDisk, inMemory Tree
			got, want := onDisk.Index(bySerial{}), inMemory.Index(bySerial{})
			change := func() {
				for range r.IntN(30) {
					key, value, deletes := fmt.Sprint(r.IntN(keys)), serial(r.IntN(3*keys)), r.IntN(5) == 0
					for _, tree := range []*Tree{&onDisk, &inMemory} {
						if deletes {
							tree.Delete(key)
						} else {
							tree.Set(key, value)
						}
					}
					require.Equal(t, want.Duplicates(), got.Duplicates())
					if r.IntN(300) == 0 {
						got.entries.filter = nil
					}
				}
			}
			for range 50 {
				c := d.Begin([]*Tree{&onDisk}, nil)
				change()
				commit(t, c, "root")
				change()
				if r.IntN(4) > 0 {
					c.Prune()
				}
				change()
			}
		})
	}
}

type scanCounter struct {
	kv.Reader
	scans int
}

func (c *scanCounter) Scan(from, before []byte, descending bool) kv.Iterator {
	c.scans++
	return c.Reader.Scan(from, before, descending)
}

func TestNewKeysOfAUniqueIndexRarelyReadTheStore(t *testing.T) {
	const keys = 1500
	for name, stride := range map[string]int{"ascending": 1, "scattered": 381_967} {
		t.Run(name, func(t *testing.T) {
			d, _ := openDisk(t, &kvtest.Disk{})
			defer d.Close()
			tree := d.Load(0, numbered(0, false))
			base := tree.Index(bySerial{}).entries.base
			counter := &scanCounter{Reader: base.reader}
			base.reader = counter

			for i := range keys {
				// A leader sets each key on trial first.
				key, value := fmt.Sprint(i), serial(i*stride%1_000_000)
				tree.Set(key, value)
				tree.Delete(key)
				tree.Set(key, value)
				if i%300 == 0 {
					c := d.Begin([]*Tree{tree}, nil)
					commit(t, c, "root")
					c.Prune()
				}
			}

			require.Less(t, counter.scans, keys/5)
		})
	}
}
