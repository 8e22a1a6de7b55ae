package namespace

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const childVariable = "JRAFT_OWN_NAMESPACES"

// Run runs test as a subtest for each case, in a process with the new namespaces that the flags name.
func Run(t *testing.T, flags uintptr, cases []string, test func(t *testing.T, name string)) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it makes namespaces: set JRAFT_LONG=1")
	}
	t.Parallel()
	for _, name := range cases {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(childVariable) == t.Name() {
				test(t, name)
				return
			}
			t.Parallel()
			c := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.timeout=5m",
				"-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
			c.Env = append(os.Environ(), childVariable+"="+t.Name(), "TMPDIR="+t.TempDir())
			c.SysProcAttr = &syscall.SysProcAttr{Unshareflags: flags}
			out, err := c.CombinedOutput()
			if c.ProcessState == nil {
				t.Skip("a namespace needs root:", err)
			}
			require.NoError(t, err, "%s", out)
			if _, reason, skipped := strings.Cut(string(out), cannot); skipped {
				reason, _, _ = strings.Cut(reason, "\n")
				t.Skip(cannot + reason)
			}
			require.Contains(t, string(out), "--- PASS: "+t.Name())
		})
	}
}

const cannot = "this machine can't do "

// Prepare runs a script in a directory, and skips the test if that fails.
func Prepare(t *testing.T, dir, script string) {
	c := exec.Command("sh", "-ec", script)
	c.Dir, c.Env = dir, append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	if out, err := c.CombinedOutput(); err != nil {
		t.Skipf("%s%q: %q", cannot, script, out)
	}
}
