package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const maxLayoutBytes = 16 << 20

// readLayout reads the layout file. The warnings describe likely mistakes that don't prevent a process from running.
func readLayout(path string) (l layout, warnings []string, err error) {
	text, err := readText(path)
	if err != nil {
		return l, nil, err
	}
	if err := json.Unmarshal(text, &l); err != nil {
		if e, ok := errors.AsType[*json.SyntaxError](err); ok {
			path += fmt.Sprintf(", line %d", 1+bytes.Count(text[:e.Offset], []byte("\n")))
		}
		return l, nil, fmt.Errorf("%s: %w", path, err)
	}
	warnings = append(unknownFields(text), l.doubts()...)
	if l.Shards < 1 || len(l.Processes) < replicas {
		err = fmt.Errorf("%s needs at least one shard and %d processes", path, replicas)
	}
	return l, warnings, err
}

// readText reads a text file. It also accepts a byte order mark and UTF-16, which Windows tools often write.
func readText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	decoded := transform.NewReader(f, unicode.BOMOverride(encoding.UTF8Validator))
	text, err := io.ReadAll(io.LimitReader(decoded, maxLayoutBytes+1))
	if err != nil {
		return nil, fmt.Errorf("can't read %s as UTF-8 or UTF-16: %w", path, err)
	}
	if len(text) > maxLayoutBytes {
		return nil, fmt.Errorf("%s is too large for a layout", path)
	}
	return text, nil
}

func unknownFields(text []byte) (warnings []string) {
	type object = map[string]json.RawMessage
	check := func(where string, o object, known ...string) {
		for _, name := range slices.Sorted(maps.Keys(o)) {
			if !slices.Contains(known, strings.ToLower(name)) {
				warnings = append(warnings, fmt.Sprintf("%s has the unknown field %q; known are %s",
					where, name, strings.Join(known, ", ")))
			}
		}
	}
	var top object
	var list struct{ Processes []object }
	_, _ = json.Unmarshal(text, &top), json.Unmarshal(text, &list) // can't fail: text was already decoded as a layout
	check("the layout", top, "shards", "processes")
	for i, p := range list.Processes {
		check(fmt.Sprint("process ", i+1), p, "id", "raft", "http", "zone")
	}
	return warnings
}

// doubts returns a warning for each process ID or address that is missing or duplicated in the layout.
func (l layout) doubts() (warnings []string) {
	first := map[string]int{}
	for i, p := range l.Processes {
		for _, f := range [][2]string{{"id", string(p.ID)}, {"raft", p.Raft}, {"http", p.HTTP}} {
			name, value := f[0], f[1]
			if value == "" {
				warnings = append(warnings, fmt.Sprintf("process %d has no %q", i+1, name))
			} else if other, ok := first[value]; ok {
				warnings = append(warnings, fmt.Sprintf("processes %d and %d both have %q", other, i+1, value))
			} else {
				first[value] = i + 1
			}
		}
	}
	return warnings
}
