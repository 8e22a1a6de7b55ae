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

// This file detects a common bug: a command modifies a value from a typed.Map, but forgets to store it with Set. The
// change is lost, because a Map returns and stores copies.
//
// The check keeps a shallow copy of each value that a command reads from a Map or stores in it, and tests afterwards
// whether that copy has changed. So it sees only changes that are made through a pointer, slice or map.

// firstLostChange replays the log, and describes the first command that modifies a value from a typed.Map without storing
// it afterwards. It returns "" if there is none.
func (c *checker) firstLostChange() string {
	t := c.begin()
	machine := t.machine.(typedMachine)
	for i, e := range c.log {
		seen := &mapAccesses{machine: machine, entries: map[entryID]*mapEntry{}, users: map[unsafe.Pointer][]*heldValue{}}
		// Hook into all typed.Maps of the state, to record their reads and writes. Repeat that for each command,
		// because the previous command may have replaced a Map with a new one that has no hook.
		machine.TypedWatchMaps(seen.record)
		c.apply(t, i, i+1, 1)
		machine.TypedWatchMaps(func(string, any, any, bool) {})
		if e.Kind != raft.EntryCommand || machine.TypedRefused(t.values[i]) {
			// Don't report unsaved changes of a command that has returned an error. It has dropped them on purpose.
			continue
		}
		for _, held := range seen.held {
			if !held.hasChanged(machine) {
				continue
			}
			if change := held.lostChange(machine, machine.TypedResult(e.Data, t.values[i])); change != "" {
				return fmt.Sprintf("%s changes %s in a copy, and the change is lost\nA typed.Map "+
					"hands out copies and stores copies, also of pointers, slices and maps. Make the change in "+
					"Map.Update, or call Set after it. If it is not meant for the state, change a clone",
					c.event(i), change)
			}
		}
	}
	return ""
}

// mapAccesses records the values that one command reads from, and writes to, the typed.Maps of the state.
type mapAccesses struct {
	machine typedMachine
	entries map[entryID]*mapEntry
	held    []*heldValue
	// users indexes the tracked typed.Map values by each address that they reference through a pointer, slice or map.
	// It is used to find values that share memory.
	users map[unsafe.Pointer][]*heldValue
}

type entryID struct {
	field string
	key   any
}

// mapEntry tracks one key of a typed.Map that the current command has read or written.
type mapEntry struct {
	entryID
	// stored is the value that the typed.Map currently has for this key. It is nil once the key is deleted.
	stored  any
	written bool
	// held lists the copies of the entry's value that the running command may still modify. Writing the entry resets
	// the list.
	held []*heldValue
}

// heldValue tracks a value that a command has read from a typed.Map, or passed to it. The Map has its own copy, so
// later changes to the value are lost unless it is stored again.
type heldValue struct {
	entry *mapEntry
	// These fields are a shallow and a deep copy of one typed.Map value that a command is using. If the command
	// modifies the value through a pointer, slice or map, only the shallow copy changes. So comparing the two reveals
	// the modification.
	shallow, original any
	// settled is true once the command has stored this value in a typed.Map, or has overwritten its key. Changes to the
	// value are then not reported as lost.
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
		// This write also saves the changes to any value that shares memory with the written one. Don't report those
		// changes as lost.
		for p := range memory {
			settle(a.users[p])
			delete(a.users, p)
		}
	}
	entry.stored = nil
	if value == nil || (len(memory) == 0 && !write) {
		return
	}
	original, err := a.machine.TypedStoredCopy(value)
	entry.stored = original
	if err != nil || len(memory) == 0 {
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

// hasChanged reports whether a command has modified this typed.Map value without storing it. It is a cheap filter for
// lostChange.
func (h *heldValue) hasChanged(machine typedMachine) bool {
	return !h.settled && !reflect.DeepEqual(h.shallow, h.original)
}

// lostChange describes a change that a command made to this typed.Map value, but never stored. It returns "" if there
// is none. Changes made only to build the command's result don't count.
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
	// A command may modify a Map value just to return it, but that looks much like a forgotten Set. Assume it is
	// deliberate only if the command has written the key, or has merely removed or reordered data.
	forResult := h.entry.written || onlyHidesOrReorders(lost, before, after)
	if (forResult && showsChange(leaves(result), lost, after)) || sharesMemory(h.shallow, machine.TypedState()) {
		return ""
	}
	return fmt.Sprintf("%s[%s]%s from %s to %s", h.entry.field, keyText(h.entry.key), lost[0], orMissing(before[lost[0]]),
		orMissing(after[lost[0]]))
}

var (
	listIndex  = regexp.MustCompile(`\[\d+\]`)
	zeroLeaves = []string{"", `""`, "0", "0s", "false", "nil", text(time.Time{})}
)

// onlyHidesOrReorders reports whether a modification of a value only clears fields, or drops or moves list elements,
// and adds no new data. That is typical of a command that filters or sorts a value in order to return it.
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

// showsChange reports whether a command's result contains a changed field of a typed.Map value. If fields were only
// removed, any remaining field counts. Both maps go from field path to text.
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

// sharesMemory reports whether value and state have a pointer, slice or map in common. In that case, changes to the
// value can reach the state without a call of Map.Set.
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

// memoryOf returns the addresses of all pointers, slices and maps that are reachable from *pointer.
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
		empty := v.IsNil() || (v.Kind() == reflect.Slice && v.Cap() == 0) || (v.Kind() != reflect.Map && v.Type().Elem().Size() == 0)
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
		// Don't descend into time.Time: unrelated times share a *Location, which would look like aliasing. Also skip
		// typed.Map and typed.Log, which store only encoded copies of their values.
		if v.Type() != reflect.TypeFor[time.Time]() && v.Type().PkgPath() != typedPackage {
			for i := range v.NumField() {
				all.add(v.Field(i))
			}
		}
	}
}
