// Package snapshotter owns the snapshots of a running member, and works concurrently with its loop:
// it takes them, serves them to other members, installs theirs, and verifies the newest one now and
// then. It also reads and writes backups, which are snapshots too. When to do what, and what
// follows an error, is decided by the machines of package member; the goroutines here carry it out.
//
// It corresponds to com.alipay.sofa.jraft.storage.snapshot.SnapshotExecutorImpl and its copier.
package snapshotter
