package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// ofTesting matches the lines that package testing and the go command print, including the indented output of t.Log
// and t.Output.
var ofTesting = regexp.MustCompile(`^(    |=== |--- |PASS$|ok  \t|\?   \t|coverage: |testing: warning: no tests to run$)`)

// shownLines limits how many lines of unexpected output are reported for each package.
const shownLines = 10

var errNoise = errors.New("tests that pass have printed the lines above; give the code under test a logger that " +
	"writes to t.Output(), see internal/test/logtest")

// checkQuiet reads the output of go test -json. It reports each package whose tests have passed, but have printed
// directly to standard output or standard error instead of using t.Log.
func checkQuiet(events []byte, out io.Writer) (err error) {
	// unfinished buffers each package's incomplete output line, because go test -json splits a long line into several
	// events.
	unfinished := map[string]string{}
	stray := map[string][]string{}
	for line := range bytes.Lines(events) {
		var e event
		if json.Unmarshal(line, &e) != nil {
			continue
		}
		switch {
		case e.Action == "output":
			text, complete := strings.CutSuffix(unfinished[e.Package]+e.Output, "\n")
			unfinished[e.Package] = text
			if !complete {
				continue
			}
			delete(unfinished, e.Package)
			if !ofTesting.MatchString(text) {
				stray[e.Package] = append(stray[e.Package], fmt.Sprintf("near %s: %.200s", cmp.Or(e.Test, "TestMain"), text))
			}
		case e.Action == "pass" && e.Test == "" && len(stray[e.Package]) > 0:
			lines := stray[e.Package]
			fmt.Fprintf(out, "FAIL\t%s\t[passed, but printed %d lines]\n", e.Package, len(lines))
			fmt.Fprintf(out, "    %s\n", strings.Join(lines[:min(len(lines), shownLines)], "\n    "))
			err = errNoise
		}
	}
	return err
}
