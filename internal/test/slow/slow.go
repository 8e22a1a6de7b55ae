// Package slow keeps tests that take more than a quarter of a second out of "go test ./...".
//
// Such tests run with the long tests. They are still short enough for the race detector, and need no special name.
package slow

import (
	"flag"
	"os"
	"testing"
)

// Test skips t unless JRAFT_LONG is set, or tests are chosen with -run. It must be the first statement of a test,
// because .ci/steps.sh finds slow tests by that line.
func Test(t *testing.T) {
	t.Helper()
	if !wanted() {
		t.Skip("a long test: set JRAFT_LONG=1, or choose it with -run")
	}
}

// Named skips the tests that match pattern under the same conditions as [Test]. It is for examples and for tests that
// the manual quotes, which should not show users a call of Test. Call it in TestMain with a string literal, because
// .ci/steps.sh reads the pattern from the source.
func Named(pattern string) {
	flag.Parse()
	if skip := flag.Lookup("test.skip").Value; !wanted() && skip.String() == "" {
		_ = skip.Set("^(" + pattern + ")$") // a string flag accepts every value
	}
}

func wanted() bool {
	return os.Getenv("JRAFT_LONG") != "" || flag.Lookup("test.run").Value.String() != ""
}
