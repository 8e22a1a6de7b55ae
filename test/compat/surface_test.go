package compat

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A surface is what scripts, clients and dashboards depend on, and the compiler knows nothing of.
// Each line is "subject: item item ...", such as a command and its flags.
type surface []string

func (s *surface) add(subject string, items ...string) {
	items = slices.Compact(slices.Sorted(slices.Values(items)))
	*s = append(*s, strings.TrimSpace(subject+": "+strings.Join(items, " ")))
}

// lost returns what s no longer has of old. A line is kept if one with the same subject has all of
// its items, so additions are free.
func (s surface) lost(old surface) (found []string) {
	for _, line := range old {
		subject, items, _ := strings.Cut(line, ":")
		var gaps [][]string
		for _, candidate := range s {
			if has, ok := strings.CutPrefix(candidate, subject+":"); ok {
				gaps = append(gaps, slices.DeleteFunc(strings.Fields(items), func(item string) bool {
					return slices.Contains(strings.Fields(has), item)
				}))
			}
		}
		slices.SortStableFunc(gaps, func(a, b []string) int { return len(a) - len(b) })
		if len(gaps) == 0 {
			found = append(found, subject+" is gone")
		} else if len(gaps[0]) > 0 {
			found = append(found, fmt.Sprintf("%s has lost %v of%s", subject, gaps[0], items))
		}
	}
	return found
}

func TestSurfaceCheckAllowsAdditionsAndFindsRemovals(t *testing.T) {
	old := surface{"command a: --x --y", "json p: id term", "route p GET /:"}
	require.Empty(t,
		surface{"command a: --x --y --z", "json p: id", "json p: id term", "route p GET /:"}.lost(old))
	require.Equal(t, []string{
		"command a has lost [--y] of --x --y",
		"json p has lost [term] of id term",
		"route p GET / is gone",
	}, surface{"command a: --x", "command a b: --y", "json p: id", "json p: term"}.lost(old))
}

// TestLongSurface holds this checkout to the golden list of the last release.
func TestLongSurface(t *testing.T) {
	long(t)
	if *record != "" {
		r := release(*record)
		text := strings.Join(surfaceOf(t, r.source(t)), "\n")
		_, err := fmt.Fprintln(r.create(t, "surface.txt"), text)
		require.NoError(t, err)
	}
	current := surfaceOf(t, checkout(t))
	golden, err := os.ReadFile(lastRelease.file("surface.txt"))
	require.NoError(t, err)
	for _, finding := range current.lost(lines(string(golden))) {
		if !slices.ContainsFunc(surfaceBreaks, func(known string) bool { return strings.HasPrefix(finding, known) }) {
			t.Error(finding)
		}
	}
}

func surfaceOf(t *testing.T, src source) surface {
	s := surface(lines(output(t, ".", src.buildTestdata(t, "contrib/prometheus", "metrics"))))
	s.addCommand(t, src.build(t, "cmd/raftctl"), "raftctl")
	s.addCommand(t, src.build(t, "examples/counter"), "counter")
	s.addCommand(t, src.build(t, "examples/kv"), "kv", "member")
	shards := src.build(t, "examples/shards")
	s.addCommand(t, shards, "shards")
	s.addCommand(t, shards, "shards", "serve")
	for _, dir := range []string{
		"admin", "examples/counter/demo", "examples/counter/service", "examples/kv",
		"examples/queue", "examples/registry", "examples/shards", "examples/tenants/server", "placement",
		"internal/disk/backupfile", // groups.json
		"internal/disk/datadir",    // the audit log
	} {
		s.addPackage(dir, typeCheck(t, src.path(dir)))
	}
	for _, dir := range lines(output(t, src.path("cmd/raftctl"), "go", "list", "-f", "{{.Dir}}", "./...", "../../internal/operate/remote")) {
		s.addPackage("cmd/raftctl", typeCheck(t, dir))
	}
	s.addCommand(t, src.build(t, "examples/queue"), "queue")
	s.addCommand(t, src.build(t, "examples/tenants/server"), "tenants")
	service := typeCheck(t, src.path("service"))
	for _, dir := range []string{"service", "examples/kv", "examples/shards"} { // it mounts /raft/
		s.addPackage(dir, service)
	}
	slices.Sort(s)
	return slices.Compact(s)
}

var (
	flagLine   = regexp.MustCompile(`(?m)^ {2,6}(?:(-\w), )?--?(\w[\w-]*)`)
	cobraLine  = regexp.MustCompile(`(?m)^([a-z][\w-]*)\t`)
	manualLine = regexp.MustCompile(`(?m)^  counter ([a-z][\w-]*)`)
)

// addCommand adds a command with the flags that its help lists, and likewise its subcommands.
func (s *surface) addCommand(t *testing.T, program string, words ...string) {
	args := slices.Clip(words[1:])
	out, err := exec.CommandContext(t.Context(), program, append(args, "--help")...).CombinedOutput()
	require.NoError(t, err, "%v --help: %s", words, out)
	var flags []string
	for _, m := range flagLine.FindAllStringSubmatch(string(out), -1) {
		flags = append(flags, strings.Fields(m[1]+" --"+m[2])...)
	}
	s.add("command "+strings.Join(words, " "), flags...)

	var subcommands [][]string
	if strings.Contains(string(out), " [command]") {
		complete := slices.Concat([]string{"__complete"}, args, []string{""})
		subcommands = cobraLine.FindAllStringSubmatch(output(t, ".", program, complete...), -1)
	} else if len(args) == 0 {
		subcommands = manualLine.FindAllStringSubmatch(string(out), -1)
	}
	for _, m := range subcommands {
		if m[1] != "help" {
			s.addCommand(t, program, append(slices.Clip(words), m[1])...)
		}
	}
}
