package main

import (
	"bytes"
	"strings"
	"testing"
)

func TestFailuresArePrintedAndSkipsAreListed(t *testing.T) {
	const events = `not JSON
{"Action":"output","Package":"p","Test":"Browser","Output":"    a_test.go:1: looking\n"}
{"Action":"output","Package":"p","Test":"Browser","Output":"    a_test.go:2: no browser\n"}
{"Action":"output","Package":"p","Test":"Bad","Output":"wrong\n"}
{"Action":"skip","Package":"p","Test":"Browser"}
{"Action":"fail","Package":"p","Test":"Bad"}
{"Action":"output","Package":"p","Test":"Long","Output":"chatter\n"}
{"Action":"pass","Package":"p","Test":"Long"}
{"Action":"skip","Package":"p","Test":"Long"}
{"Action":"output","Package":"p","Test":"Hangs","Output":"panic: test timed out\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\n"}
`
	const want = `not JSON
wrong
FAIL	p
--- UNFINISHED: p Hangs
panic: test timed out
skipped: p Browser: no browser
`
	var out, results bytes.Buffer
	if err := filter(strings.NewReader(events), &out, &results); err != nil {
		t.Fatal(err)
	}
	if err := listSkipped(&results, &out); err != nil {
		t.Fatal(err)
	}
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}
