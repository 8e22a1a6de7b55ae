package rafttest

import (
	"strconv"
	"strings"
)

// This file classifies the edits of a typed.Index, and of the keys of a typed.Map.

// uniquePrefix begins the schema's line for a unique index. The index's definition follows.
const uniquePrefix = "unique, "

const (
	uniqueBegins = "Duplicates are refused for certain only once all members run this release. Those that are stored " +
		"by then stay, and cause the warning not-unique."
	uniqueEnds = "Duplicates are accepted as soon as a member with this release leads."
)

func (c *comparison) addedIndex(path string) {
	text := path + " is new. Each member builds it when it starts. A command that existed before may read it only if " +
		"its effect stays the same."
	if strings.HasPrefix(c.now[path], uniquePrefix) {
		text += " " + uniqueBegins
	}
	c.allow("%s", text)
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
			"an upgraded member refuses its log. Give the changed index a new name, and keep the old one for as long as "+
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
	var field string
	for name := range strings.SplitSeq(stored, ".") {
		if !plainName.MatchString(name) {
			name = strconv.Quote(name)
		}
		field = strings.TrimPrefix(field+"."+name, ".")
	}
	if c.corresponds(field) && !c.raisesVersion() {
		c.refuse("%s has changed between a Go map and a typed.Map. With such keys, that changes the state's digest. Give "+
			"typed.New the option typed.Since with the next version.", field)
	}
}
