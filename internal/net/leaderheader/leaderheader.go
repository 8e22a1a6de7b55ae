// Package leaderheader defines the HTTP header through which package client learns from package service which process
// of a cluster leads a group. docs/internals/FORMAT.md describes it.
package leaderheader

import (
	"hash/fnv"
	"strconv"
	"strings"
)

// Name is the header's name. A request has the name of a group in it, and the response the result of [Format].
const Name = "Jraft-Leader"

// maxNameBytes is the length of the longest name of a group.
const maxNameBytes = 48

// IsName reports whether a text is short and plain enough to be sent as the name of a group.
func IsName(text string) bool {
	return text != "" && len(text) <= maxNameBytes && !strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c > '~' })
}

// Tag stands for a process. Zero stands for none.
type Tag uint64

// TagOf returns the tag of the process with an ID, or zero if the ID is empty.
func TagOf(id string) Tag {
	if id == "" {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(id)) // a hash never fails
	return Tag(h.Sum64())
}

// Format returns the header's value in a response of the process own.
func Format(own, leader Tag) string {
	b := strconv.AppendUint(make([]byte, 0, 33), uint64(own), 16)
	return string(strconv.AppendUint(append(b, ' '), uint64(leader), 16))
}

// Parse undoes [Format], and ignores further fields. It returns zeros if the value is malformed.
func Parse(value string) (own, leader Tag) {
	var tags [2]Tag
	for i := range tags {
		var field string
		field, value, _ = strings.Cut(value, " ")
		number, err := strconv.ParseUint(field, 16, 64)
		if err != nil {
			return 0, 0
		}
		tags[i] = Tag(number)
	}
	return tags[0], tags[1]
}
