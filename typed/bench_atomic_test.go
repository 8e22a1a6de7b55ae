package typed_test

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// BenchmarkAtomicWrite writes to a Map through the leader. Its allocations are those of all three members.
func BenchmarkAtomicWrite(b *testing.B) {
	type values struct{ All typed.Map[string, []byte] }
	app := typed.New[values]()
	putValue := typed.Command(app, "put", func(s *values, e raft.Entry, p put) (raft.Index, error) {
		s.All.Set(p.Key, p.Value)
		return e.Index, nil
	})
	leader, value := startThree(b, app.NewMachine), make([]byte, 128)
	var count atomic.Int64
	write := func(keyed bool) {
		i, key := int(count.Add(1)), ""
		if keyed {
			key = strconv.Itoa(i)
		}
		must(putValue.Do(b.Context(), leader, put{strconv.Itoa(i % 10_000), value}, typed.Key(key)))
	}
	for _, clients := range []int{1, 64} {
		for _, keyed := range []bool{false, true} {
			b.Run(fmt.Sprintf("clients=%d/keyed=%t", clients, keyed), func(b *testing.B) {
				b.ReportAllocs()
				var begun atomic.Int64
				var all sync.WaitGroup
				for range clients {
					all.Go(func() {
						for begun.Add(1) <= int64(b.N) {
							write(keyed)
						}
					})
				}
				all.Wait()
			})
		}
	}
}
