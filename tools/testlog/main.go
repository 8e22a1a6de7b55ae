// Testlog filters the output of go test, and lets CI (.ci/run) list the tests that were skipped.
//
//	go test -json ./... | testlog RESULTS
//
// prints roughly what go test prints without -json, and appends the outcome and duration of each test to the
// file RESULTS. With the flag -quiet, it fails if a passing package prints anything without t.Log or
// t.Output. Such noise would bury the message of a test that fails later.
//
// After any number of runs,
//
//	testlog -skipped RESULTS
//
// prints the tests that were skipped in all of them, each with its reason.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	list := flag.Bool("skipped", false, "list the tests that never ran")
	quiet := flag.Bool("quiet", false, "fail if a package that passes prints outside of t.Log and t.Output")
	flag.Parse()
	results, err := os.OpenFile(flag.Arg(0), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	switch {
	case *list:
		err = listSkipped(results, os.Stdout)
	case *quiet:
		var events bytes.Buffer
		if err = filter(io.TeeReader(os.Stdin, &events), os.Stdout, results); err == nil {
			err = checkQuiet(events.Bytes(), os.Stdout)
		}
	default:
		err = filter(os.Stdin, os.Stdout, results)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	// Elapsed is the duration of a test that has ended, in seconds.
	Elapsed float64 `json:",omitzero"`
}

func (e event) name() string { return e.Package + " " + e.Test }

// message matches the first line of what a test logs.
var message = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.*)`)

func filter(in io.Reader, out, results io.Writer) error {
	held := map[string][]byte{} // the output of the tests that have not ended
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		switch {
		case json.Unmarshal(lines.Bytes(), &e) != nil:
			fmt.Fprintln(out, lines.Text())
		case e.Output == "PASS\n" || strings.HasPrefix(e.Output, "=== "):
		case e.Test == "":
			fmt.Fprint(out, e.Output)
		case e.Action == "output":
			held[e.name()] = append(held[e.name()], e.Output...)
		case e.Action == "pass" || e.Action == "fail" || e.Action == "skip":
			text := string(held[e.name()])
			delete(held, e.name())
			if e.Action == "fail" {
				fmt.Fprint(out, text)
			}
			if all := message.FindAllStringSubmatch(text, -1); e.Action == "skip" && len(all) > 0 {
				e.Output = all[len(all)-1][1]
			}
			if err := json.NewEncoder(results).Encode(e); err != nil {
				return err
			}
		}
	}
	// Print the output of the tests that never finished, because the test binary has timed out or crashed.
	for _, name := range slices.Sorted(maps.Keys(held)) {
		fmt.Fprintf(out, "--- UNFINISHED: %s\n%s", name, held[name])
	}
	return lines.Err()
}

func listSkipped(results io.Reader, out io.Writer) error {
	reasons, ran := map[string]string{}, map[string]bool{}
	for events := json.NewDecoder(results); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			return err
		}
		reasons[e.name()] = e.Output
		ran[e.name()] = ran[e.name()] || e.Action != "skip"
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		if !ran[name] {
			fmt.Fprintf(out, "skipped: %s: %s\n", name, reasons[name])
		}
	}
	return nil
}
