package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var update = flag.Bool("update", false, "write testdata/verdicts.txt")

// answers says how the answer at each address differs from that of a healthy follower, as JSON.
type answers map[string]string

const (
	down   = "down"   // a proxy answers in place of the process
	absent = "absent" // a Host without the group

	memberBase = `"id": %q, "group": "g", "life": "a", "role": "follower", "leader": "n1", "term": 2,
		"log": {"last": 9, "durable": 9, "committed": 9, "applied": 9}, "configuration_index": 1,
		"health": {"ok": true}, "members": [{"id": "n1", "addr": "a:1", "role": "voter"},
		{"id": "n2", "addr": "b:1", "role": "voter"}, {"id": "n3", "addr": "c:1", "role": "voter"}]`
	leaderRole = `"role": "leader", "members": [{"id": "n1", "addr": "a:1", "role": "voter"},
		{"id": "n2", "addr": "b:1", "role": "voter", "durable": 9, "last_heard": "0s"},
		{"id": "n3", "addr": "c:1", "role": "voter", "durable": 9, "last_heard": "7s"}]`
	leader = leaderRole + `, "health": {"ok": true, "leads": true, "can_commit": true, "spare": 1}`

	rowBase = `"group": "g", "state": "ok", "role": "follower", "leader": "n1", "life": "a", "term": 2,
		"applied": 9, "configuration_index": 1, "voters": ["n1", "n2", "n3"]`
	leaderRow = `"role": "leader", "spare": 1`

	n3Silent = `"problems": [{"member": "n3", "kind": "silent", "text": "not heard"}]`
)

func lacksLeader(id string) string {
	return `"problems": [{"member": "` + id + `", "kind": "no-leader", "text": "no leader"}]`
}

var ofMembers = map[string]answers{
	"healthy":          {"n1": leader, "n2": "", "n3": ""},
	"only followers":   {"n2": "", "n3": ""},
	"n2 is not asked":  {"n1": leader, "n3": ""},
	"n3 is not asked":  {"n1": leader, "n2": ""},
	"n3 has just gone": {"n1": leader, "n2": "", "n3": down},
	"nobody answers":   {"n1": down},
	"n3 is silent": {"n2": "", "n3": down,
		"n1": leaderRole + `, "health": {"leads": true, "can_commit": true, ` + n3Silent + `}`},
	"n3 replays":      {"n1": leader, "n2": "", "n3": `"log": {"committed": 9, "applied": 4}`},
	"n3 has old news": {"n1": leader, "n2": "", "n3": `"term": 1, "leader": "n2"`},
	"n3 is deposed":   {"n1": leader, "n2": "", "n3": leader + `, "term": 1, "leader": "n3"`},
	"n3 is unconfirmed": {"n2": "", "n3": "", "n1": leaderRole + `, "health": {"ok": true,
		"leads": true, "can_commit": true, "unconfirmed": ["n3"]}`},
	"no majority": {"n2": down, "n3": down,
		"n1": `"leader": "", "health": {` + lacksLeader("n1") + `}`},
	"an election": {"n1": `"leader": ""`, "n2": `"leader": "", "term": 3`},
	"nobody may lead": {"n1": `"leader": "", "members": [{"id": "n1", "role": "voter",
		"priority": -1}]`},
	"starting": {"n1": `"leader": "", "members": [], "starting": true, "autopilot": "waits",
		"health": {` + lacksLeader("n1") + `}`},
	"another life": {"n1": leader, "n2": "",
		"n3": leader + `, "life": "b", "leader": "n3", "term": 7`},
	"split by a recovery": {"n1": leader, "n2": "",
		"n3": leader + `, "leader": "n3", "term": 3, "members": [{"id": "n3", "role": "voter"}]`},
	"one problem in two wordings": {"n2": "",
		"n1": leaderRole + `, "health": {"leads": true, "can_commit": true,
			"problems": [{"member": "n3", "kind": "behind", "text": "at 5"}]}`,
		"n3": `"health": {"problems": [{"member": "n3", "kind": "behind", "text": "at 6"},
			{"member": "n2", "kind": "unreachable", "text": "by n3"}]}`},
	"a new voter catches up": {"n1": leader + `, "catching_up": ["n4"]`, "n2": "", "n3": ""},
	"warnings and labels": {"n2": "", "n3": "", "n1": leaderRole + `, "sleeping": true, "version": 2,
		"descriptions": [{"id": "n2", "version": 2, "labels": {"zone": "b"}}],
		"health": {"ok": true, "leads": true, "can_commit": true, "spare": 1, "warnings": [
		{"member": "n2", "kind": "clock", "text": "late"},
		{"member": "n3", "kind": "unreported", "text": "tells nothing"}]}`},
	"a release without verdicts": {"n1": `"role": "leader", "health": null`, "n2": `"health": null`},
	"another life, and a joiner that has none": {"n0": `"life": null, "members": []`,
		"n1": leader, "n2": "", "n3": leader + `, "life": "b", "leader": "n3", "term": 7`},
}

// ofHosts has the rows of group g. Each Host also runs a group of its own, which is healthy.
var ofHosts = map[string]answers{
	"healthy":          {"n1": leaderRow, "n2": "", "n3": ""},
	"only followers":   {"n2": "", "n3": ""},
	"nobody leads yet": {"n1": "", "n2": "", "n3": ""},
	"n3 is not asked":  {"n1": leaderRow, "n2": ""},
	"n3 has just gone": {"n1": leaderRow, "n2": "", "n3": down},
	"n3 has lost the group": {"n2": "", "n3": absent,
		"n1": leaderRow + `, "state": "degraded", "spare": 0, ` + n3Silent},
	"n3 is silent": {"n2": "",
		"n1": leaderRow + `, "state": "degraded", "spare": 0, ` + n3Silent},
	"n3 has just lost the group": {"n1": leaderRow, "n2": "", "n3": absent},
	"n3 replays":                 {"n1": leaderRow, "n2": "", "n3": `"applied": 4`},
	"n3 has old news":            {"n1": leaderRow, "n2": "", "n3": `"term": 1, "leader": "n2"`},
	"n3 is deposed": {"n1": leaderRow, "n2": "",
		"n3": leaderRow + `, "term": 1, "leader": "n3"`},
	"n3 is unconfirmed": {"n2": "", "n3": "",
		"n1": leaderRow + `, "state": "unconfirmed", "unconfirmed": ["n3"]`},
	"no majority": {"n1": `"state": "unavailable", "leader": "", ` + lacksLeader("n1")},
	"unstarted": {"n1": `"state": "unstarted", "leader": null, "life": null, "term": null,
		"applied": null, "configuration_index": null, "voters": null,
		"problems": [{"member": "n1", "kind": "unstarted", "text": "is stored"}]`},
	"another life": {"n1": leaderRow, "n2": "", "n3": `"life": "b", "leader": "n4"`},
	"split by a recovery": {"n1": leaderRow, "n2": "",
		"n3": leaderRow + `, "leader": "n3", "term": 3, "voters": ["n3"]`},
	"a warning": {"n2": "", "n3": "",
		"n1": leaderRow + `, "warnings": [{"member": "n2", "kind": "clock", "text": "late"}]`},
}

// object returns a JSON object with the fields of base and of changes. A null removes a field.
func object(base, changes string) (fields map[string]any) {
	for _, list := range []string{base, changes} {
		if err := json.Unmarshal([]byte("{"+list+"}"), &fields); err != nil {
			panic(err)
		}
	}
	maps.DeleteFunc(fields, func(_ string, value any) bool { return value == nil })
	return fields
}

// canned is an http.RoundTripper that gives the answers.
type canned struct {
	answers
	hosts bool
}

func (c canned) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	id, reply := path.Base(path.Dir(r.URL.Path)), json.NewEncoder(w).Encode
	switch {
	case c.answers[id] == down:
		w.WriteHeader(http.StatusBadGateway)
	case !c.hosts:
		_ = reply(object(fmt.Sprintf(memberBase, id), c.answers[id]))
	case path.Base(r.URL.Path) == "status":
		fmt.Fprintf(w, `{"id": %q, "cluster": "c", "addr": "%[1]s:1", "drained": %v,
			"groups": {"running": 2, "leading": 1}, "health": {"ok": true}}`, id, id == "n2")
	default:
		own := fmt.Sprintf(`"group": "of-%s", "leader": %[1]q, "voters": [%[1]q], "spare": 2`, id)
		rows := []map[string]any{object(rowBase, own)}
		if c.answers[id] != absent {
			rows = append(rows, object(rowBase, c.answers[id]))
		}
		_ = reply(map[string]any{"groups": rows})
	}
	return w.Result(), nil
}

// transcript runs a command against the answers.
func (c canned) transcript(t *testing.T, line string) string {
	var out, messages bytes.Buffer
	words, asJSON := strings.CutSuffix(line, " --json")
	var addrs []string
	for _, id := range slices.Sorted(maps.Keys(c.answers)) {
		addrs = append(addrs, "URL/"+id)
	}
	members := clientWith(t, "--addr", "URL").WithTransport(func(http.RoundTripper) http.RoundTripper { return c })
	ctl := &tool{&cli.Output{Out: &out, JSON: asJSON}, *members.At(addrs...)}
	root, code := &cobra.Command{SilenceUsage: true, SilenceErrors: true}, 0
	root.AddCommand(ctl.membersCommand(), ctl.groupsCommand())
	root.SetArgs(strings.Fields(words))
	if err := root.ExecuteContext(t.Context()); err != nil {
		var f *cli.Failure
		require.ErrorAs(t, err, &f)
		cli.PrintFailure(&messages, f, asJSON)
		code = f.Code
	}
	text := out.String()
	if asJSON && text != "" {
		text = inOneLine(t, out.Bytes())
	} else if strings.HasPrefix(line, "members --") {
		text = "" // the same as without the flag
	}
	return fmt.Sprintf("$ %s: exit code %d\n%s%s", line, code, text, &messages)
}

// inOneLine sorts the keys of a result, and shortens the time and the members' own answers.
func inOneLine(t *testing.T, result []byte) string {
	var fields map[string]any
	require.NoError(t, json.Unmarshal(result, &fields))
	if fields["time"] != nil {
		fields["time"] = "now"
	}
	if list, ok := fields["answers"].([]any); ok {
		fields["answers"] = len(list)
	}
	text, err := json.Marshal(fields)
	require.NoError(t, err)
	return string(text) + "\n"
}

// TestVerdicts holds what raftctl makes of the answers of members and of Hosts. Scripts depend on
// the exit codes and on the fields of the JSON, so -update may change only the wording.
func TestVerdicts(t *testing.T) {
	slow.Test(t)
	ofAny := []string{"members", "members --json", "members --check", "members --spare=2"}
	var got strings.Builder
	record := func(kind string, cases map[string]answers, commands ...string) {
		for _, name := range slices.Sorted(maps.Keys(cases)) {
			fmt.Fprintf(&got, "=== %s: %s\n", kind, name)
			synctest.Test(t, func(t *testing.T) {
				for _, line := range commands {
					got.WriteString(canned{cases[name], kind == "Hosts"}.transcript(t, line))
				}
			})
			got.WriteString("\n")
		}
	}
	record("Hosts", ofHosts, append(ofAny, "groups --prefix=g", "groups --prefix=g --json")...)
	record("members", ofMembers, ofAny...)

	const file = "testdata/verdicts.txt"
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got.String()), 0o600))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}
