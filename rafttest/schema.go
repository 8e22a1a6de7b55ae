package rafttest

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jraft-go/jraft/fsm"
)

// Schema checks that a typed.App is compatible with its previous release. It records the application's commands,
// queries and stored types in a text file, which belongs in version control. It fails the test whenever the
// application differs from the file, and lists the changes:
//
//	func TestReleaseIsCompatible(t *testing.T) { rafttest.Schema(t, app, "testdata/schema.txt") }
//
// If all changes are safe, Schema also updates the file, so the next run passes. If a change would break a rolling
// upgrade, a rollback or old snapshots, Schema leaves the file alone and says what to do.
//
// Schema compares only types. It can't detect a change in the behavior of a command, or in a type's own MarshalBinary.
// It compares the events of a typed.Log only if that Log has a typed.Feed.
func Schema(t testing.TB, app interface{ NewMachine() fsm.StateMachine }, file string) {
	t.Helper()
	m, ok := app.NewMachine().(typedMachine)
	if !ok {
		t.Errorf("rafttest.Schema needs a *typed.App, not a %T", app)
		return
	}
	if err := checkSchema(t, m, file); err != nil {
		t.Error(err)
	}
}

func checkSchema(t testing.TB, m typedMachine, file string) error {
	t.Helper()
	now := schema(m.TypedSchema())
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	was, err := parseSchema(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w: restore the file from version control", file, err)
	}
	// The application encodes its own snapshots, so ignore new state fields. Still check the old fields, because
	// existing snapshots may contain them.
	if now["snapshots"] == "own" {
		maps.DeleteFunc(now, func(path, _ string) bool {
			return roleOf(path) == inState && was[path] == ""
		})
	}
	// Package typed appends "!" to the type of a field that is encoded even if it is zero. Move that flag into a
	// separate map, because it does not belong in the schema file.
	always := map[string]bool{}
	for path, value := range now {
		now[path], always[path] = strings.CutSuffix(value, "!")
		if comparedType(was[path]) == comparedType(now[path]) {
			now[path] = was[path]
		}
	}
	// A program that exceeds the guard's limits by itself only gets a note, or its test could never pass.
	sketch, oversized := m.TypedSketch("")
	_, unguarded := m.TypedSketch(sketchIn(string(text)))
	differsTooMuch := unguarded != nil && oversized == nil
	if maps.Equal(was, now) && !differsTooMuch {
		if oversized != nil {
			t.Log(oversized)
		}
		return nil
	}
	var breaks, safe []string
	if len(was) > 0 {
		breaks, safe = compareSchemas(was, now, always)
	}
	if differsTooMuch {
		breaks = append(breaks, unguarded.Error()+".")
	} else if oversized != nil {
		safe = append(safe, oversized.Error()+".")
	}
	if len(breaks) > 0 {
		return fmt.Errorf("the application is not compatible with the release in %s:\n%sIf the "+
			"file has edits that were never released, restore it from the last release. If you have taken "+
			"care of all this, delete it", file, bullets(breaks))
	}
	if err = os.MkdirAll(filepath.Dir(file), 0o777); err == nil {
		err = os.WriteFile(file, []byte(now.String()+sketchLine(sketch)), 0o666)
	}
	if err != nil {
		return fmt.Errorf("%s is out of date, and can't be written: %w\n%s", file, err, bullets(safe))
	}
	return fmt.Errorf("%s was written: commit it. The next run passes.\n%s", file, bullets(safe))
}

// logName matches a type such as typed.Log[Event], so that the type argument can be ignored when schemas are compared.
// Renaming Event is safe, because its name is not stored. Its fields are compared separately.
var logName = regexp.MustCompile(`(typed\.Log)\[.*\]`)

// rawMessage matches the name that Go before 1.27 has for jsontext.Value.
var rawMessage = regexp.MustCompile(`\bjson\.RawMessage\b`)

// comparedType returns a type of a schema without the differences that don't change how it is stored.
func comparedType(text string) string {
	return rawMessage.ReplaceAllString(logName.ReplaceAllString(text, "$1"), "jsontext.Value")
}

func bullets(items []string) (text string) {
	for _, item := range items {
		text += "- " + item + "\n"
	}
	return text
}

// schema describes an application's stored types and settings. It maps a path, such as "state.Jobs.ID", to the type or
// value found there. Package typed builds the map and defines its format.
type schema map[string]string

const schemaHead = "# What other releases of this program rely on. Written by rafttest.Schema.\n"

// String returns the content of the schema file. It has one "path: type" line for each map entry, and a separate
// paragraph for each command and query.
func (s schema) String() string {
	var b strings.Builder
	b.WriteString(schemaHead)
	last := ""
	for _, path := range s.paths() {
		if owner := fmt.Sprint(sectionOf(path), methodPath.FindString(path)); owner != last {
			b.WriteString("\n")
			last = owner
		}
		fmt.Fprintf(&b, "%s: %s\n", path, s[path])
	}
	return b.String()
}

func (s schema) paths() []string {
	paths := slices.Sorted(maps.Keys(s))
	slices.SortStableFunc(paths, func(a, b string) int { return sectionOf(a) - sectionOf(b) })
	return paths
}

func sectionOf(path string) int {
	return slices.IndexFunc([]string{"state", "keys of ", "index ", "command ", "query ", "error "},
		func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

const quotedName = `"(?:[^"\\]|\\.)*"`

var (
	schemaLine = regexp.MustCompile(`^((?:[^":]|` + quotedName + `)+): +(.+)$`)
	methodPath = regexp.MustCompile(`^(?:command|query) (?:[^" ]+|` + quotedName + `)`)
	lastField  = regexp.MustCompile(`(?:\.\(key\))*\.([\w/-]+|` + quotedName + `)$`)
	plainName  = regexp.MustCompile(`^[\w/-]+$`)
)

func parseSchema(text string) (schema, error) {
	s := schema{}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		m := schemaLine.FindStringSubmatch(line)
		if m == nil || s[m[1]] != "" {
			return nil, fmt.Errorf("line %d, %q, is malformed or repeats a name", i+1, line)
		}
		s[m[1]] = m[2]
	}
	return s, nil
}
