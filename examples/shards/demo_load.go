package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// load is the clients of the demo. Each write has its own key, so that a later write can't hide a lost one.
type load struct {
	ctx     context.Context
	cancel  context.CancelFunc
	layout  layout
	writers sync.WaitGroup

	mu           sync.Mutex
	acknowledged []string
	// began maps each pair of process and shard to the time when its last acknowledged write was sent.
	began map[route]time.Time
}

type route struct {
	through raft.PeerID
	shard   raft.GroupID
}

func newLoad(ctx context.Context, l layout) *load {
	ctx, cancel := context.WithCancel(ctx)
	return &load{ctx: ctx, cancel: cancel, layout: l, began: map[route]time.Time{}}
}

func (l *load) stop() {
	l.cancel()
	l.writers.Wait()
}

func valueOf(key string) string { return "the value of " + key }

// writeThrough starts clients that send writes to the process p. Each client cycles through its own subset of the
// shards.
func (l *load) writeThrough(p process) {
	clients := min((l.layout.Shards+7)/8, 32)
	for c := range clients {
		l.writers.Go(func() {
			pace := time.Tick(20 * time.Millisecond)
			for shard, n := c, 0; l.ctx.Err() == nil; <-pace {
				g, key := l.layout.group(shard), ""
				for ; key == "" || l.layout.groupOf(key) != g; n++ {
					key = fmt.Sprint(p.ID, "-", n)
				}
				l.write(p, key)
				shard += clients
				if shard >= l.layout.Shards {
					shard = c
				}
			}
		})
	}
}

func (l *load) write(p process, key string) {
	began := time.Now()
	// A request to a process that is being killed may never be answered, and must not hold up its client.
	ctx, cancel := context.WithTimeout(l.ctx, 15*time.Second)
	defer cancel()
	answer, err := send(ctx, http.MethodPut, "http://"+p.HTTP+"/kv/"+key, []byte(valueOf(key)), nil)
	if err == nil && answer.code == http.StatusNoContent {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.acknowledged = append(l.acknowledged, key)
		l.began[route{p.ID, l.layout.groupOf(key)}] = began
	}
}

// awaitWrites waits until each of the processes has acknowledged a new write to every shard.
func (l *load) awaitWrites(ctx context.Context, processes ...process) error {
	since := time.Now()
	return retry(ctx, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, p := range processes {
			for i := range l.layout.Shards {
				if g := l.layout.group(i); l.began[route{p.ID, g}].Before(since) {
					return fmt.Errorf("%s takes no writes for the shard %s", p.ID, g)
				}
			}
		}
		return nil
	})
}

// verify reads every key through every process.
func verify(ctx context.Context, processes []process, keys []string) error {
	// readers is the number of goroutines that read from each process.
	const readers = 8
	errs := make([]error, readers*len(processes))
	var all sync.WaitGroup
	for r := range errs {
		all.Go(func() {
			for i := r % readers; i < len(keys) && errs[r] == nil; i += readers {
				errs[r] = verifyKey(ctx, processes[r/readers], keys[i])
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func verifyKey(ctx context.Context, p process, key string) error {
	var answer response
	err := retry(ctx, func(ctx context.Context) (err error) {
		answer, err = send(ctx, http.MethodGet, "http://"+p.HTTP+"/kv/"+key, nil, nil)
		if err == nil && answer.code >= http.StatusInternalServerError {
			err = fmt.Errorf("%s: %s", p.ID, answer.body)
		}
		return err
	})
	if err == nil && string(answer.body) != valueOf(key) {
		err = fmt.Errorf("the key %s is lost: %s answers %d %q", key, p.ID, answer.code, answer.body)
	}
	return err
}
