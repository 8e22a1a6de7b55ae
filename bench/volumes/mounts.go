//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

const (
	// maxOperationKiB is the size above which a cloud's volume counts a request as several operations.
	maxOperationKiB = 256
	// patience is how long the command and its children get to end, and to close their files.
	patience = 30 * time.Second
)

// mounts sets up the volumes, and records how to undo each step.
type mounts struct {
	undo []func() error
}

func (m *mounts) onRemove(step func() error) { m.undo = append(m.undo, step) }

func (m *mounts) remove() (err error) {
	for _, step := range slices.Backward(m.undo) {
		err = errors.Join(err, step())
	}
	return err
}

// create serves a file for each volume through FUSE, and mounts a file system on each file.
func (m *mounts) create(o options) error {
	raw := filepath.Join(o.dir, "raw")
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	if err := m.mkdir(raw); err != nil {
		return err
	}
	// All pages are populated now, so that no operation is slowed by a page fault.
	size := o.sizeMiB << 20
	memory, err := syscall.Mmap(-1, 0, o.count*size, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_POPULATE)
	if err != nil {
		return fmt.Errorf("allocating %d MiB: %w", o.count*o.sizeMiB, err)
	}
	root := &fs.Inode{}
	server, err := fs.Mount(raw, root, &fs.Options{AttrTimeout: new(time.Hour), MountOptions: fuse.MountOptions{
		DirectMount: true, DisableXAttrs: true, MaxWrite: maxOperationKiB << 10, MaxBackground: 512,
		ExtraCapabilities: fuse.CAP_ASYNC_DIO,
	}})
	if err != nil {
		return err
	}
	m.onRemove(func() error { return retry(server.Unmount) })
	for i := range o.count {
		name := strconv.Itoa(i + 1)
		d := &device{data: memory[i*size : (i+1)*size], queue: queue{limits: o.limits}}
		root.AddChild(name, root.NewPersistentInode(context.Background(), d, fs.StableAttr{}), true)
		at := filepath.Join(o.dir, name)
		if err := m.mount(filepath.Join(raw, name), at, o.mkfs); err != nil {
			return err
		}
		if err := o.limits.Write(at); err != nil {
			return err
		}
		ctx, cancel := context.WithCancel(context.Background())
		m.onRemove(func() error {
			cancel()
			return os.Remove(testbed.LimitsFile(at))
		})
		go d.followLimits(ctx, at)
	}
	return nil
}

// mkdir fails if the directory exists, so that a volume never hides files or another run's volume.
func (m *mounts) mkdir(dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	m.onRemove(func() error { return os.Remove(dir) })
	return nil
}

// mount attaches a loop device to the file, formats it, and mounts it.
func (m *mounts) mount(file, at string, mkfs []string) error {
	if err := m.mkdir(at); err != nil {
		return err
	}
	loop, err := output("losetup", "--find", "--show", "--direct-io=on", file)
	if err != nil {
		return err
	}
	m.onRemove(func() error {
		_, err := output("losetup", "--detach", loop)
		return err
	})
	// A network volume has no volatile cache, so the kernel sends it no flushes.
	if err := m.configure(loop, "write_cache", "write through"); err != nil {
		return err
	}
	if err := m.configure(loop, "max_sectors_kb", strconv.Itoa(maxOperationKiB)); err != nil {
		return err
	}
	if _, err := output(slices.Concat(mkfs, []string{loop})...); err != nil {
		return err
	}
	if _, err := output("mount", loop, at); err != nil {
		return err
	}
	m.onRemove(func() error { return retry(func() error { return syscall.Unmount(at, 0) }) })
	return nil
}

// configure changes a setting of a loop device until the volumes are removed. The device's next user would inherit it.
func (m *mounts) configure(loop, setting, value string) error {
	file := filepath.Join("/sys/block", filepath.Base(loop), "queue", setting)
	old, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	m.onRemove(func() error { return os.WriteFile(file, old, 0) })
	return os.WriteFile(file, []byte(value), 0)
}

// retry repeats an unmount, which fails while a process that is ending still has a file open.
func retry(unmount func() error) (err error) {
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if err = unmount(); err == nil {
			return nil
		}
	}
	return fmt.Errorf("a volume could not be unmounted: %w", err)
}

func output(command ...string) (string, error) {
	out, err := exec.Command(command[0], command[1:]...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}
