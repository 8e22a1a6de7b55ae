package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestCheckQuiet(t *testing.T) {
	for name, c := range map[string]struct {
		printed []string
		outcome string
		want    string
	}{
		"t.Log":              {[]string{"    a_test.go:1: text\n", "        more\n"}, "pass", ""},
		"a long t.Log":       {[]string{"    a_test.go:1: a long ", "line\n"}, "pass", ""},
		"the default logger": {[]string{"2000/01/01 WARN lost\n"}, "pass", "near TestA: 2000/01/01 WARN lost"},
		"a long stray line":  {[]string{"a long ", "    line\n"}, "pass", "near TestA: a long     line"},
		"a failure":          {[]string{"panic: oops\n"}, "fail", ""},
	} {
		events := []event{{"output", "p", "TestA", "=== RUN   TestA\n", 0}}
		for _, text := range c.printed {
			events = append(events, event{"output", "p", "TestA", text, 0}, event{"output", "other", "", "PASS\n", 0})
		}
		events = append(events, event{"output", "p", "TestA", "--- PASS: TestA (0.00s)\n", 0}, event{"pass", "p", "TestA", "", 0},
			event{"output", "p", "", "ok  \tp\t0.1s\n", 0}, event{c.outcome, "p", "", "", 0}, event{"pass", "other", "", "", 0})
		var in, out bytes.Buffer
		for _, e := range events {
			if err := json.NewEncoder(&in).Encode(e); err != nil {
				t.Fatal(err)
			}
		}

		err := checkQuiet(in.Bytes(), &out)

		if noisy := c.want != ""; (err != nil) != noisy || (out.Len() > 0) != noisy || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: got %q and %v, want %q", name, &out, err, c.want)
		}
	}
}
