package rafttest

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/jraft-go/jraft/raft"
)

// A typed.Map hands out copies and stores copies. This file finds the commands that change such a copy as if it were
// the entry. The check keeps a shallow copy of each value that a command reads from a Map or stores in it. After the
// command, it tests whether the shallow copy has changed. So it sees the changes that go through a pointer, slice or
// map, and no others.

// findLostChanges adds a note for each command that changes a value of a Map without storing it afterwards.
func (c *checker) findLostChanges() {
	t := c.begin()
	machine := t.machine.(typedMachine)
	for i, e := range c.log {
		seen := &mapAccesses{machine: machine, entries: map[entryID]*mapEntry{}, users: map[unsafe.Pointer][]*heldValue{}}
		// Install the watcher before each command, because the previous command may have replaced a Map by the zero
		// value.
		machine.TypedWatchMaps(seen.record)
		c.apply(t, i, i+1, 1)
		machine.TypedWatchMaps(func(string, any, any, bool) {})
		if e.Kind != raft.EntryCommand || machine.TypedRefused(t.values[i]) {
			continue // a command that returns an error drops its changes on purpose
		}
		for _, held := range seen.held {
			if !held.hasChanged(machine) {
				continue
			}
			topic := "lost change of " + held.entry.field + " in " + c.commandName(t, i)
			if c.notes.has(topic) {
				continue
			}
			if change := held.lostChange(machine, machine.TypedResult(e.Data, t.values[i])); change != "" {
				c.notes.add(note{topic, fmt.Sprintf("%s changes %s in a copy, and the change is lost\nA typed.Map "+
					"hands out copies and stores copies, also of pointers, slices and maps. Make the change in "+
					"Map.Update, or call Set after it. If it is not meant for the state, change a clone",
					c.event(i), change)})
			}
		}
	}
}

// mapAccesses are the reads and writes of Maps in one command.
type mapAccesses struct {
	machine typedMachine
	entries map[entryID]*mapEntry
	held    []*heldValue
	// users lists, for each piece of memory, the values that refer to it.
	users map[unsafe.Pointer][]*heldValue
}

type entryID struct {
	field string
	key   any
}

// mapEntry is an entry of a Map that a command has used.
type mapEntry struct {
	entryID
	// stored is the value that the Map has now. It is nil once the key is deleted.
	stored  any
	written bool
	// held are the values that the command has read or stored since the entry was last written.
	held []*heldValue
}

// heldValue is a value that a command has read from a Map, or stored in it, and may still change.
type heldValue struct {
	entry *mapEntry
	// shallow and original are copies of the value. shallow shares its pointers, slices and maps with the command's
	// value, and so sees later changes. original is a deep copy.
	shallow, original any
	// settled says that a later write has stored the value, or has replaced its entry.
	settled bool
}

func (a *mapAccesses) record(field string, key, value any, write bool) {
	id := entryID{field, key}
	entry := a.entries[id]
	if entry == nil {
		entry = &mapEntry{entryID: id}
		a.entries[id] = entry
	}
	memory := memoryOf(value)
	if write {
		settle(entry.held)
		entry.held, entry.written = nil, true
		// Every value that shares memory with the written value now counts as stored. The command may have read it
		// under another key, or from another Map.
		for p := range memory {
			settle(a.users[p])
			delete(a.users, p)
		}
	}
	if entry.stored = nil; value == nil || len(memory) == 0 && !write {
		return
	}
	original, err := a.machine.TypedStoredCopy(value)
	if entry.stored = original; err != nil || len(memory) == 0 {
		return
	}
	held := &heldValue{entry: entry, shallow: value, original: original}
	a.held, entry.held = append(a.held, held), append(entry.held, held)
	for p := range memory {
		a.users[p] = append(a.users[p], held)
	}
}

func settle(values []*heldValue) {
	for _, v := range values {
		v.settled = true
	}
}

// hasChanged reports whether the value was modified and not stored since. It is a cheap filter before lostChange.
func (h *heldValue) hasChanged(machine typedMachine) bool {
	return !h.settled && !reflect.DeepEqual(h.shallow, h.original)
}

// lostChange describes a change of the value that has not reached the state, or returns "". The parameter result is
// the command's result.
func (h *heldValue) lostChange(machine typedMachine, result any) string {
	current, err := machine.TypedStoredCopy(h.shallow)
	if err != nil {
		return ""
	}
	before, after, stored := leaves(h.original), leaves(current), leaves(h.entry.stored)
	lost := slices.DeleteFunc(changedPaths(before, after), func(path string) bool { return after[path] == stored[path] })
	if len(lost) == 0 {
		return ""
	}
	// Don't report a lost change if the command has modified its copy of a Map value only to build its result. Finding
	// the change in the result is not proof of that, because a command that forgets Set often returns the value too. So
	// also require that the command wrote the entry, or only removed or reordered data.
	forResult := h.entry.written || onlyHidesOrReorders(lost, before, after)
	if forResult && showsChange(leaves(result), lost, after) || sharesMemory(h.shallow, machine.TypedState()) {
		return ""
	}
	return fmt.Sprintf("%s[%s]%s from %s to %s", h.entry.field, text(h.entry.key), lost[0], orMissing(before[lost[0]]),
		orMissing(after[lost[0]]))
}

var (
	listIndex  = regexp.MustCompile(`\[\d+\]`)
	zeroLeaves = []string{"", `""`, "0", "0s", "false", "nil", text(time.Time{})}
)

// onlyHidesOrReorders reports whether the changes at the given field paths add no new data, but only clear fields, and
// drop or move elements. Such changes are typical when a command filters or sorts a value in order to return it.
func onlyHidesOrReorders(paths []string, before, after map[string]string) bool {
	anyElement := func(path, leaf string) string { return listIndex.ReplaceAllString(path, "[]") + " = " + leaf }
	present := map[string]bool{}
	for path, leaf := range before {
		present[anyElement(path, leaf)] = true
	}
	return !slices.ContainsFunc(paths, func(path string) bool {
		return !slices.Contains(zeroLeaves, after[path]) && !present[anyElement(path, after[path])]
	})
}

// showsChange reports whether a command's result contains one of the changed fields of value. Both maps come from
// [leaves], and map field paths to their text. If all changes are removals, any remaining field of value counts.
func showsChange(result map[string]string, changed []string, value map[string]string) bool {
	lastStep := func(path string) string { return path[max(0, strings.LastIndexAny(path, ".[")):] }
	shown := map[[2]string]bool{}
	for path, leaf := range result {
		shown[[2]string{lastStep(path), leaf}] = true
	}
	onlyRemoved := !slices.ContainsFunc(changed, func(path string) bool { return value[path] != "" })
	for path, leaf := range value {
		if (shown[[2]string{lastStep(path), leaf}] || result[""] == leaf) && (onlyRemoved || slices.Contains(changed, path)) {
			return true
		}
	}
	return false
}

// sharesMemory reports whether the command has put a value, or a part of it, into an ordinary field of the state.
func sharesMemory(value, state any) bool {
	inState := memoryOf(state)
	for p := range memoryOf(value) {
		if inState[p] {
			return true
		}
	}
	return false
}

// memory is a set of the addresses that pointers, slices and maps refer to.
type memory map[unsafe.Pointer]bool

// memoryOf returns the memory that can be reached from the value that pointer points to.
func memoryOf(pointer any) memory {
	all := memory{}
	if pointer != nil {
		all.add(reflect.ValueOf(pointer).Elem())
	}
	return all
}

func (all memory) add(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice:
		// Skip empty values: they may all share one address, and have nothing that could be changed.
		empty := v.IsNil() || v.Kind() == reflect.Slice && v.Cap() == 0 || v.Kind() != reflect.Map && v.Type().Elem().Size() == 0
		if empty || all[v.UnsafePointer()] {
			return
		}
		all[v.UnsafePointer()] = true
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		all.add(v.Elem())
	case reflect.Map:
		for i := v.MapRange(); i.Next(); {
			all.add(i.Value())
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			for i := range v.Len() {
				all.add(v.Index(i))
			}
		}
	case reflect.Struct:
		// Skip time.Time, because all times of a zone share one Location. Skip Maps and Logs, which keep only encoded
		// values.
		if v.Type() != reflect.TypeFor[time.Time]() && v.Type().PkgPath() != typedPackage {
			for i := range v.NumField() {
				all.add(v.Field(i))
			}
		}
	}
}
