package service

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
)

// drainedFile names a marker file in the data directory. It records that the process itself asked the cluster to move
// its replicas away (a drain). The next start cancels such a drain, whereas an operator's drain stays in effect.
const drainedFile = "drained"

// runProcess returns the lifecycle functions for one process of a cluster. If the process had asked to leave before it
// last stopped, a goroutine withdraws that request.
func runProcess(process *cluster.Cluster, dir string) *running {
	c := clusterhealth.Unwrap(process)
	ctx, cancel := context.WithCancel(context.Background())
	var undrain sync.WaitGroup
	undrain.Go(func() { undrainSelf(ctx, c, dir) })
	endUndrain := func() { cancel(); undrain.Wait() }
	return &running{
		pilot: c.Pilot(),
		wait:  func() (Backend, error) { return process, nil },
		leave: func(ctx context.Context) error {
			endUndrain()
			if _, seeking := c.Pilot().Member(); seeking && countStored(c) == 0 {
				return nil // the process has never joined the cluster
			}
			if err := drainSelf(ctx, c, dir); err != nil {
				return err
			}
			return c.Pilot().Leave(ctx)
		},
		stop: func(ctx context.Context) error { endUndrain(); return process.Stop(ctx) },
	}
}

// drainSelf returns when the cluster has moved all replicas off this process.
func drainSelf(ctx context.Context, c clusterhealth.Cluster, dir string) error {
	self := c.Host().ID()
	drained := func(p adminjson.ClusterProcess) bool { return p.ID == self && p.Drained }
	if !slices.ContainsFunc(c.Intent().Processes, drained) {
		if err := writeFile(filepath.Join(dir, drainedFile), nil); err != nil {
			return err
		}
	}
	// Retry, because Drain fails until the cluster's directory lists this process.
	for err := c.Drain(ctx, self, false); err != nil; err = c.Drain(ctx, self, false) {
		if !pause(ctx, askPause) {
			return err
		}
	}
	for {
		// Check the cluster's directory as well as the local disk. The cluster may assign a new group's replica to
		// this process before the process has stored it.
		listed := func(g adminjson.ClusterGroup) bool { return slices.Contains(g.Replicas, self) }
		placed, stored := slices.ContainsFunc(c.Intent().Groups, listed), countStored(c)
		if !placed && stored == 0 {
			return nil
		}
		if !pause(ctx, askPause) {
			return fmt.Errorf("the process still has %d replicas", stored)
		}
	}
}

func countStored(c clusterhealth.Cluster) int { return len(slices.Collect(c.Host().Stored())) }

// undrainSelf undoes [drainSelf] after a restart, so that the cluster places replicas on this process again. It retries
// until it succeeds or ctx ends.
func undrainSelf(ctx context.Context, c clusterhealth.Cluster, dir string) {
	file := filepath.Join(dir, drainedFile)
	if _, err := os.Stat(file); err != nil {
		return
	}
	for pause(ctx, askPause) {
		if c.Undrain(ctx, c.Host().ID()) == nil {
			// Ignore the error. If the marker file remains, the next start just repeats the Undrain call.
			_ = os.Remove(file)
			return
		}
	}
}
