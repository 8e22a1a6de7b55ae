// Package systems runs members on real file systems, and against the system's resolver.
//
//	JRAFT_LONG=1 go -C test test ./systems
//
// The tests need Linux and root, and mkfs.ext4, mkfs.xfs or mkfs.btrfs. Each one that can't mount
// what it needs is skipped, and says why. Each runs in a process with mounts of its own, so the
// kernel removes those and their loop devices when it ends, in whatever way.
package systems
