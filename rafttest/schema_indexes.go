package rafttest

import (
	"slices"
	"strconv"
	"strings"
)

// This file classifies the edits of a typed.Index, and of the keys of a typed.Map.

// uniquePrefix begins the schema's line for a unique index. The index's definition follows.
const uniquePrefix = "unique, "

const (
	uniqueBegins = "Duplicates are refused for certain only once all members run this release. Those that are stored " +
		"by then stay, and cause the warning not-unique. If a command has its own check for duplicates, keep that " +
		"check until every member has a later snapshot: in a replay, the index refuses nothing. An empty field " +
		"is a key too, so an index of an optional field, or of one that a backfill has yet to fill, needs typed.Where."
	uniqueEnds = "Duplicates are accepted as soon as a member with this release leads."
)

func (c *comparison) addedIndex(path string) {
	text := path + " is new. Each member builds it when it starts. A command that existed before may read it only if " +
		"its effect stays the same."
	if strings.HasPrefix(c.now[path], uniquePrefix) {
		text += " " + uniqueBegins
		if field := c.unfilledField(parseIndex(c.now[path])); field != "" {
			c.refuse("%s is unique, but its field %s is new, and so is zero in all stored values and in those that the "+
				"earlier commands add. Those commands would fail with typed.ErrDuplicate. Add typed.Where for that field.",
				path, field)
			return
		}
	}
	c.allow("%s", text)
}

// indexDefinition is a parsed line such as "unique, state.Users by Team, Mail where !Deleted".
type indexDefinition struct {
	unique              bool
	of                  string
	columns, conditions []string
}

func parseIndex(line string) indexDefinition {
	line, unique := strings.CutPrefix(line, uniquePrefix)
	of, rest, _ := strings.Cut(line, " by ")
	columns, conditions, _ := strings.Cut(rest, " where ")
	return indexDefinition{unique, of, strings.Split(columns, ", "), strings.Split(conditions, ", ")}
}

// unfilledField returns a new field of a unique index, if the values of the earlier release may collide because that field
// is zero. Otherwise it returns "".
func (c *comparison) unfilledField(x indexDefinition) string {
	isNew := func(field string) bool {
		path := fieldPath(x.of + "." + strings.ReplaceAll(field, "[]", ""))
		return c.was[path] == "" && c.now[path] != ""
	}
	// A value has no key while a new pointer or slice on the way to a field is nil.
	isNil := func(field string) bool {
		path := fieldPath(x.of + "." + strings.ReplaceAll(field, "[]", ""))
		for ; path != "" && c.was[path] == ""; path = parentOf(path) {
			if t := c.now[path]; strings.HasPrefix(t, "*") || (strings.HasPrefix(t, "[]") && t != "[]byte") {
				return true
			}
		}
		return false
	}
	i := slices.IndexFunc(x.columns, isNew)
	if i < 0 || c.was[fieldPath(x.of)] == "" || slices.ContainsFunc(x.conditions, isNew) ||
		slices.ContainsFunc(x.columns, isNil) || c.wasUnique(x) {
		return ""
	}
	return x.columns[i]
}

// wasUnique reports whether the earlier release has a unique index on some of the fields of x, so that x refuses no more.
func (c *comparison) wasUnique(x indexDefinition) bool {
	return slices.ContainsFunc(c.was.paths(), func(path string) bool {
		old := parseIndex(c.was[path])
		return old.unique && old.of == x.of && slices.Equal(old.conditions, x.conditions) &&
			!slices.ContainsFunc(old.columns, func(field string) bool { return !slices.Contains(x.columns, field) })
	})
}

// fieldPath returns the path under which a schema lists a field, given the stored names on the way to it.
func fieldPath(stored string) string {
	names := strings.Split(stored, ".")
	for i, name := range names {
		if !plainName.MatchString(name) {
			names[i] = strconv.Quote(name)
		}
	}
	return strings.Join(names, ".")
}

func (c *comparison) removedIndex(path string) {
	text := path + " is gone. A command that has read it must keep its effect."
	if strings.HasPrefix(c.was[path], uniquePrefix) {
		text += " " + uniqueEnds
	}
	c.allow("%s", text)
}

func (c *comparison) changedIndex(path string) {
	was := strings.TrimPrefix(c.was[path], uniquePrefix)
	switch now, unique := strings.CutPrefix(c.now[path], uniquePrefix); {
	case was != now:
		c.refuse("%s has changed from %s to %s. A command that reads it would have another effect in each release, so "+
			"an upgraded member stops. Give the changed index a new name, and keep the old one for as long as "+
			"a command reads it.", path, was, now)
	case unique:
		c.allow("%s is now unique. %s", path, uniqueBegins)
	default:
		c.allow("%s is no longer unique. %s", path, uniqueEnds)
	}
}

// movedKeys judges a line on the order of a Map's keys that only one of the two schemas has. If both have the field,
// it has changed between a Go map and a typed.Map. Otherwise the field's own line is reported.
func (c *comparison) movedKeys(path string) {
	stored, _ := strconv.Unquote(strings.TrimPrefix(path, "keys of "))
	field := fieldPath(stored)
	if c.corresponds(field) && !c.raisesVersion() {
		c.refuse("%s has changed between a Go map and a typed.Map. With such keys, that changes the state's digest. Give "+
			"typed.New the option typed.Since with the next version.", field)
	}
}
