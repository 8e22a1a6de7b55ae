package rafttest

import (
	"encoding/base64"
	"strings"
)

// The members of a very large program exchange only a sketch of their types, which a release can read if it does not
// differ too much. The schema file keeps that sketch in a comment, so that [Schema] can try to read it as a member would.

const sketchPrefix = "\n# sketch: "

// sketchIn returns the sketch in the text of a schema file, or "" if it has no valid one.
func sketchIn(text string) string {
	_, rest, _ := strings.Cut(text, sketchPrefix)
	line, _, _ := strings.Cut(rest, "\n")
	sketch, err := base64.StdEncoding.DecodeString(line)
	if err != nil {
		return ""
	}
	return string(sketch)
}

func sketchLine(sketch string) string {
	if sketch == "" {
		return ""
	}
	return sketchPrefix + base64.StdEncoding.EncodeToString([]byte(sketch)) + "\n"
}
