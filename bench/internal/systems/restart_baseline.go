//go:build baseline

package systems

import (
	"errors"
	"io"
)

// RunRestart fails, because it needs a Host.
func RunRestart([]string, io.Writer) error {
	return errors.New("this version of the library has no Host")
}
