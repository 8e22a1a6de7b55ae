package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// These are the operations that -recovery measures.
const (
	opRestart    = "restart"
	opRestartAll = "restart-all"
	opCatchUp    = "catch-up"
	opSave       = "save"
	opReplace    = "replace"
)

// An operation is measured in an idle group, and in a busy one, which has writers. On request, a save is also measured just
// after the writers have stopped.
const (
	loadIdle    = "idle"
	loadBusy    = "busy"
	loadStopped = "stopped"
)

var (
	recoveryOperations = []string{opRestart, opRestartAll, opCatchUp, opSave, opReplace}
	recoveryLoads      = []string{loadIdle, loadBusy, loadStopped}
	recoverySystems    = []string{systems.NameTCP, systems.NameEtcd, systems.NameHashicorp, systems.NameDragonboat}
)

// longElectionTimeout is for etcd's raft and dragonboat, which send no heartbeats while they sync their logs. The sync of
// a snapshot can delay a log's sync for seconds, and an election would end the measurement.
const longElectionTimeout = 5 * time.Second

// baselines maps a system to its counterpart in the program of -baseline.
var baselines = map[string]string{systems.NameJraft: systems.NameBaseline, systems.NameTCP: systems.NameBaselineTCP}

type recoveryOptions struct {
	selected        bool
	entries, behind int

	// text holds four flags as they were typed. completeRecovery parses them into the fields below, and into options.limit.
	text              struct{ operations, loads, state, limit string }
	operations, loads []string
	stateBytes        int64
}

func (r *recoveryOptions) defineFlags(f *flag.FlagSet) {
	f.BoolVar(&r.selected, "recovery", false, "instead, measure how fast each library restarts, catches up, saves a snapshot "+
		"and replaces a member; each client of -cells writes once a second")
	f.StringVar(&r.text.operations, "operations", strings.Join(recoveryOperations, ","), "with -recovery: what to measure")
	f.StringVar(&r.text.loads, "loads", loadIdle+","+loadBusy, "with -recovery: measure without writers, with them, or both; "+
		loadStopped+" times a save just after writes")
	f.StringVar(&r.text.state, "state", "512MiB", "with -recovery: the size of the state to save and to install, in MiB or GiB")
	f.StringVar(&r.text.limit, "limit", "", "with -recovery: Snapshot.BytesPerSecond, in MiB or GiB; 0MiB: no limit; default: the library's")
	f.IntVar(&r.entries, "entries", 1_000_000, "with -recovery: how many entries the log has at a restart")
	f.IntVar(&r.behind, "behind", 200_000, "with -recovery: how many entries a member has missed when it catches up")
}

// completeRecovery parses and checks the flags of -recovery, and adds the baseline's systems.
func (o *options) completeRecovery() error {
	r := &o.recovery
	var errs [4]error
	r.operations, errs[0] = parseChoices("-operations", r.text.operations, recoveryOperations)
	r.loads, errs[1] = parseChoices("-loads", r.text.loads, recoveryLoads)
	r.stateBytes, errs[2] = parseSize(r.text.state)
	o.limit, errs[3] = parseLimit(r.text.limit)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if r.entries < 1 || r.behind < 1 || r.stateBytes < 1 {
		return errors.New("-entries, -behind and -state must be positive")
	}
	if len(o.cells) != 1 || o.cells[0].Kind != workload.KindWrite || o.cells[0].Bytes == 0 {
		return errors.New("-recovery needs one cell of writes that are not empty, such as 128x500")
	}
	if o.delay > 0 || o.follower {
		return errors.New("-recovery can't be combined with -delay or -follower")
	}
	if len(r.stages()) == 0 {
		return errors.New(opRestartAll + " leaves no member to write to, so it needs -loads " + loadIdle +
			"; and only " + opSave + " has the load " + loadStopped)
	}
	var all []string
	for _, name := range o.systems {
		if !systems.CanRecover(name) {
			return fmt.Errorf("-recovery can't measure %s, which has no snapshots", name)
		}
		all = append(all, name)
		if o.baseline != "" && baselines[name] != "" {
			all = append(all, baselines[name])
		}
	}
	if o.baseline != "" && len(all) == len(o.systems) {
		return fmt.Errorf("-baseline needs %s or %s in -systems", systems.NameJraft, systems.NameTCP)
	}
	o.systems, o.electionTimeout = all, longElectionTimeout
	return nil
}

// parseChoices parses a list with commas. It returns the chosen words in the order of known.
func parseChoices(flagName, list string, known []string) ([]string, error) {
	chosen := strings.Split(list, ",")
	for _, word := range chosen {
		if !slices.Contains(known, word) {
			return nil, fmt.Errorf("%s has %q, but knows only %s", flagName, word, strings.Join(known, ","))
		}
	}
	return slices.DeleteFunc(slices.Clone(known), func(word string) bool { return !slices.Contains(chosen, word) }), nil
}

// recoveryStep is an operation under a load.
type recoveryStep struct {
	Operation string `json:"operation"`
	Load      string `json:"load"`
}

// stages returns the selected steps. The steps of one stage share a group, in the given order.
func (r recoveryOptions) stages() [][]recoveryStep {
	all := [][]recoveryStep{
		{{opRestart, loadIdle}, {opRestart, loadBusy}, {opRestartAll, loadIdle}},
		// Each catch-up has a new group, or else the member would first replay the entries of the previous one.
		{{opCatchUp, loadIdle}},
		{{opCatchUp, loadBusy}},
		{{opSave, loadIdle}, {opReplace, loadIdle}, {opSave, loadBusy}, {opReplace, loadBusy}},
		{{opSave, loadStopped}},
	}
	var selected [][]recoveryStep
	for _, stage := range all {
		stage = slices.DeleteFunc(stage, func(s recoveryStep) bool {
			return !slices.Contains(r.operations, s.Operation) || !slices.Contains(r.loads, s.Load)
		})
		if len(stage) > 0 {
			selected = append(selected, stage)
		}
	}
	return selected
}
