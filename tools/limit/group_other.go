//go:build !unix

package main

import (
	"os/exec"
	"syscall"
)

func startGroup(cmd *exec.Cmd) error { return cmd.Start() }

// signalGroup kills only the command itself, because this system has no signals for process groups.
func signalGroup(cmd *exec.Cmd, _ syscall.Signal) { _ = cmd.Process.Kill() }
