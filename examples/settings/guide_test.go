package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// consoleStep matches a command of the guide, and the line of its output if there is one.
var consoleStep = regexp.MustCompile("(?m)^\\$ (.*)\n([^$`\n].*)?")

// TestGuide runs the commands of the guide with real processes. test/tidy checks that the guide shows this program.
func TestGuide(t *testing.T) {
	slow.Test(t)
	for _, tool := range []string{"sh", "curl", "grep"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the guide needs %s", tool)
		}
	}
	launch.NeedSignals(t)
	dir, env := t.TempDir(), append(os.Environ(), "no_proxy=*")
	launch.Compile(t, ".", filepath.Join(dir, "settings"), ".")
	shell := func(line string) *exec.Cmd {
		cmd := exec.Command("sh", "-c", "exec "+line)
		cmd.Dir, cmd.Env = dir, env
		return cmd
	}

	var jobs []*launch.Process
	for _, step := range consoleStep.FindAllStringSubmatch(guideWithFreePorts(t), -1) {
		line, want := step[1], step[2]
		switch {
		case strings.HasPrefix(line, "PEERS="):
			env = append(env, line)
		case strings.HasSuffix(line, "&"):
			jobs = append(jobs, launch.Start(t, line, shell(strings.TrimSuffix(line, "&"))))
		case line == "kill -9 %1":
			jobs[0].Kill()
		default:
			// Every request is idempotent, so the test may repeat it during a start or an election.
			pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*") + "\n")
			launch.Await(t, line, func() error {
				got, err := shell(line).CombinedOutput()
				if !pattern.Match(got) {
					return fmt.Errorf("got %q and the error %v, want %q", got, err, want)
				}
				return nil
			})
		}
	}

	require.Len(t, jobs, 5, "the guide starts four members, and restarts one")
	for _, job := range jobs[1:] {
		job.Stop()
	}
}

func guideWithFreePorts(t *testing.T) string {
	page, err := os.ReadFile("../../docs/library/GUIDE.md")
	require.NoError(t, err)
	free := map[string]string{}
	return regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(string(page), func(addr string) string {
		if free[addr] == "" {
			free[addr] = launch.Addr(t)
		}
		return free[addr]
	})
}
