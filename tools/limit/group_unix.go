//go:build unix

package main

import (
	"os/exec"
	"syscall"
)

// startGroup starts cmd in a new process group, which its descendants inherit.
func startGroup(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd.Start()
}

func signalGroup(cmd *exec.Cmd, signal syscall.Signal) {
	_ = syscall.Kill(-cmd.Process.Pid, signal) // the group may have just ended
}
