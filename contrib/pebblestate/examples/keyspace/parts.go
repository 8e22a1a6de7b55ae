package main

import (
	"cmp"
	"context"
	"sync"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/typed"
)

const (
	// partBytes keeps a part far below the largest command, even if all its records belong to one group.
	partBytes = 256 << 10
	// recordOverhead is more than the encoding adds to a record's key and value.
	recordOverhead = 32
)

func (r record) bytes() int { return len(r.Key) + len(r.Value) + recordOverhead }

// readPart returns the next records, beginning at a key. A record above partBytes is a part of its own.
var readPart = typed.Query(app, "read-part", func(s *shard, from string) (part []record, _ error) {
	size := 0
	for key, value := range s.Values.From(from) {
		r := record{key, value}
		size += r.bytes()
		if size > partBytes && len(part) > 0 {
			break
		}
		part = append(part, r)
	}
	return part, nil
})

// eachPart passes a group's records from a key on to use, together with the key at which the next part begins.
func eachPart(ctx context.Context, g *cluster.Group, from string, use func(part []record, next string) error) error {
	for {
		part, err := readPart.Do(ctx, g, from)
		if err != nil || len(part) == 0 {
			return err
		}
		from = part[len(part)-1].Key + "\x00"
		if err := use(part, from); err != nil {
			return err
		}
	}
}

// spread calls send with each group's share of the records, side by side, and adds up the results.
func spread(c *cluster.Cluster, part []record, send func(*cluster.Group, []record) (int, error)) (sum int, first error) {
	batches := map[string][]record{}
	for _, r := range part {
		name := groupOf(r.Key)
		batches[name] = append(batches[name], r)
	}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for name, batch := range batches {
		calls.Go(func() {
			n, err := send(c.Group(name), batch)
			mu.Lock()
			defer mu.Unlock()
			sum, first = sum+n, cmp.Or(first, err)
		})
	}
	calls.Wait()
	return sum, first
}
