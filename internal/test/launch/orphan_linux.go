package launch

import (
	"os/exec"
	"syscall"
)

// endWithThread has the kernel kill the process when the thread that starts it ends. So a test
// binary that panics, times out or is killed leaves no process behind.
func endWithThread(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}
