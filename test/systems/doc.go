// Package systems runs members on real file systems, and against the system's resolver.
//
//	JRAFT_LONG=1 go -C test test ./systems
//
// The tests need Linux and root, and mkfs.ext4, mkfs.xfs or mkfs.btrfs. A test that can't mount what it needs is
// skipped, and says why. Each test runs in a process with private mounts, so the kernel removes the mounts and their
// loop devices however that process ends.
package systems
