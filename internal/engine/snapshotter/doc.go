// Package snapshotter manages the snapshots of a running member, concurrently with the member's event loop. It takes
// snapshots, serves them to other members, installs those of other members, and periodically verifies the newest one.
// It also reads and writes backups, which are snapshots too. The types in package member decide when to do what, and
// how to handle errors; the goroutines here execute those decisions.
//
// It corresponds to com.alipay.sofa.jraft.storage.snapshot.SnapshotExecutorImpl and its copier.
package snapshotter
