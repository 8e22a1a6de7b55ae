//go:build !unix

package chaos

import "testing"

func TestProcessesUnderFaults(t *testing.T) {
	t.Skip("the tests of this package freeze processes with signals, which needs Unix")
}
