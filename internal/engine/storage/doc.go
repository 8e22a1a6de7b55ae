// Package storage has what a replica keeps on disk. Its methods may wait for the disk, so the event loop never calls them.
//
// [Stores] owns the handles of the log, the snapshots and the state, and the lock that keeps them open during a read. The goroutine
// that starts the member opens them, and the one that stops it closes them. In between, any goroutine may read.
//
// A [Retainer] owns the older data that a recovery needs: the archive, the earlier states, and the last reading of the disk. It
// keeps and removes that data as package retention decides. The saver calls it after a snapshot, the log's goroutines when they
// need room, and the watchers of the disk and of expiry periodically. Any goroutine may ask for its reports.
//
// [Shared] has the budgets and totals of a Host.
package storage
