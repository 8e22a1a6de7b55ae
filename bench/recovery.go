package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/jraft-go/jraft/bench/internal/workload"
)

// recoveryResult is the measurement of one step in one system. It is also a line of -json.
type recoveryResult struct {
	recoveryStep
	System string `json:"system"`
	Round  int    `json:"round"`
	Leader string `json:"leader"`
	recoveryTimes
	// Before and During describe the writes of a busy group.
	Before workload.Sample `json:"before,omitzero"`
	During workload.Sample `json:"during,omitzero"`
}

type recoveryTimes struct {
	Seconds float64 `json:"seconds"`
	// FirstSeconds is the time until the recovering member's state first changed, by an entry or by a snapshot.
	FirstSeconds float64 `json:"first_seconds,omitempty"`
}

// recoveryRun is one run of -recovery.
type recoveryRun struct {
	o        options
	progress io.Writer
	results  []recoveryResult
	// failures describes each attempt that has failed.
	failures []string
	// leftOut counts the measurements of which every attempt has failed.
	leftOut int
}

// runRecovery measures how fast each library restarts, catches up, saves a snapshot and replaces a member.
func runRecovery(o options, out, progress io.Writer) (err error) {
	lines, closeLines, err := openLines(o, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeLines()) }()
	where := circumstances{command: o.command, machine: describeMachine(o.dirs), more: versions(o.systems), idle: awaitQuiet()}
	r := &recoveryRun{o: o, progress: progress}
	order := slices.Clone(o.systems)
	for round := 1; round <= o.rounds; round++ {
		fmt.Fprintf(progress, "round %d of %d\n", round, o.rounds)
		for _, stage := range o.recovery.stages() {
			rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			for _, system := range order {
				results, err := r.measureWithRetries(system, stage)
				if err != nil {
					return err
				}
				for _, result := range results {
					result.Round = round
					r.results = append(r.results, result)
					if err := lines.Encode(result); err != nil {
						return err
					}
				}
			}
		}
	}
	if o.json != "-" {
		where.idle = min(where.idle, idleShare())
		err = r.section(where).show(o, out)
	}
	if r.leftOut > 0 {
		err = errors.Join(err, fmt.Errorf("%d measurements have failed %d times each, and are left out", r.leftOut, tries))
	}
	return err
}

// measureWithRetries measures a stage. If a step fails, as it does when the leader changes, the stage goes on from that
// step in a new group. A step that keeps failing is left out, so that the other measurements are not lost. A wrong
// state ends the run.
func (r *recoveryRun) measureWithRetries(system string, stage []recoveryStep) (all []recoveryResult, err error) {
	failures := map[recoveryStep]int{}
	for len(stage) > 0 {
		results, err := r.measureStage(system, stage)
		all, stage = append(all, results...), stage[len(results):]
		if err == nil {
			break
		}
		err = fmt.Errorf("%s: %w", system, err)
		if len(stage) == 0 || errors.Is(err, errWrongState) {
			return nil, err
		}
		fmt.Fprintln(r.progress, " ", err)
		r.failures = append(r.failures, err.Error())
		failures[stage[0]]++
		if failures[stage[0]] == tries {
			r.leftOut, stage = r.leftOut+1, stage[1:]
		}
	}
	return all, nil
}

// measureStage measures the steps in a new group, and removes the group's data. After an error, it returns the results
// of the steps before the one that failed.
func (r *recoveryRun) measureStage(system string, stage []recoveryStep) (results []recoveryResult, err error) {
	g := &recoveryGroup{o: r.o}
	if g.o.dirs, err = g.o.dirs.MkdirTemp("jraft-bench-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, g.o.dirs.RemoveAll()) }()
	if g.cluster, err = startCluster(system, g.o); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, g.stop()) }()
	if g.leader, err = g.cluster.leader(); err != nil {
		return nil, err
	}
	g.follower = (slices.Index(g.members, g.leader) + 1) % members
	for _, step := range stage {
		fmt.Fprintf(r.progress, "  %s, led by %s: %s, %s: ", system, g.leader.id, step.Operation, step.Load)
		result, err := g.measure(step)
		if err != nil {
			fmt.Fprintln(r.progress, "failed")
			return results, fmt.Errorf("%s, %s: %w", step.Operation, step.Load, err)
		}
		fmt.Fprintln(r.progress, r.cell([]recoveryResult{result}))
		results = append(results, result)
	}
	return results, nil
}
