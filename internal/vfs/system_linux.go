package vfs

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fsType identifies a type of file system by its magic number in statfs(2).
type fsType uint32

const (
	ext4     fsType = 0xef53
	xfs      fsType = 0x58465342
	btrfs    fsType = 0x9123683e
	zfs      fsType = 0x2fc12fc1
	bcachefs fsType = 0xca451a4e
	nilfs    fsType = 0x3434
	tmpfs    fsType = 0x01021994
	overlay  fsType = 0x794c7630
)

// fsTypeOf returns the type of f's file system, or 0 on error.
func fsTypeOf(f *os.File) fsType {
	s := statFS(f)
	return fsType(s.Type)
}

func statFS(f *os.File) (s syscall.Statfs_t) {
	_ = call(f, "fstatfs", func(fd int) error { return syscall.Fstatfs(fd, &s) })
	return s
}

// onBtrfs reports whether f is on btrfs, directly or through overlayfs. Overlayfs hides the type of the underlying file
// system, but passes on its total inode count. btrfs is the only disk file system that reports a count of 0.
func onBtrfs(f *os.File) bool {
	s := statFS(f)
	return fsType(s.Type) == btrfs || (fsType(s.Type) == overlay && s.Files == 0)
}

// noCopyFlag is FS_NOCOW_FL, which chattr +C sets.
const noCopyFlag = 0x00800000

// OverwriteInPlace asks btrfs to disable copy-on-write for f. That works only while f is empty. Use [WhyCopied] to
// check the result.
func OverwriteInPlace(f *os.File) {
	if info, err := f.Stat(); err != nil || info.Size() > 0 || !onBtrfs(f) {
		return
	}
	if flags, err := flagsOf(f); err == nil && flags&noCopyFlag == 0 {
		_ = call(f, "ioctl", func(fd int) error { return unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags|noCopyFlag)) })
	}
}

func flagsOf(f *os.File) (flags uint32, _ error) {
	err := call(f, "ioctl", func(fd int) (err error) {
		flags, err = unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS)
		return err
	})
	return flags, err
}

// WhyCopied returns the reason why overwriting f needs new disk space, or "" if no reason is known.
func WhyCopied(f *os.File) string {
	kind := fsTypeOf(f)
	if kind == zfs || kind == bcachefs || kind == nilfs {
		return "the file system copies on write"
	}
	if onBtrfs(f) {
		if flags, err := flagsOf(f); err != nil || flags&noCopyFlag == 0 {
			return "btrfs copies this file on write: it was copied here, or made by an earlier release"
		}
	}
	switch shared, err := sharesBlocks(f); {
	case shared:
		return "the file shares its blocks with a copy, or with a snapshot of the file system"
	// Overlayfs hides the type of the underlying file system. It can't be ext4, XFS or btrfs, because they support the
	// FIEMAP ioctl that has just failed. So assume that it may be copy-on-write.
	case err != nil && kind == overlay:
		return "the file system below this overlay may copy on write"
	}
	return ""
}

// sharesBlocks reports whether any extent of f is shared with another file, using FS_IOC_FIEMAP.
func sharesBlocks(f *os.File) (bool, error) {
	const request, lastExtent, sharedExtent = 0xc020660b, 0x1, 0x2000
	type extent struct {
		offset, _, length, _, _ uint64
		flags, _, _, _          uint32
	}
	var m struct {
		start, length     uint64
		_, found, room, _ uint32
		extents           [64]extent
	}
	for {
		m.length, m.room = ^m.start, uint32(len(m.extents))
		if err := ioctl(f, request, unsafe.Pointer(&m)); err != nil || m.found == 0 {
			return false, err
		}
		for _, e := range m.extents[:m.found] {
			if e.flags&(sharedExtent|lastExtent) != 0 {
				return e.flags&sharedExtent != 0, nil
			}
			m.start = e.offset + e.length
		}
	}
}

func ioctl(f *os.File, request uintptr, arg unsafe.Pointer) error {
	return call(f, "ioctl", func(fd int) error {
		_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), request, uintptr(arg))
		if errno != 0 {
			return errno
		}
		return nil
	})
}
