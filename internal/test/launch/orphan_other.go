//go:build !linux

package launch

import "os/exec"

// endWithThread does nothing: only Linux can end a process together with its parent.
func endWithThread(*exec.Cmd) {}
