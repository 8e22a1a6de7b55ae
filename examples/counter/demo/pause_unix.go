//go:build unix

package demo

import "syscall"

func (p *process) pause() error  { return p.run.Signal(syscall.SIGSTOP) }
func (p *process) resume() error { return p.run.Signal(syscall.SIGCONT) }
