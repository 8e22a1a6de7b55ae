// Package boltlog keeps logs in a bbolt file, as a [logmanager.Store]. Use it if you want the log
// in a widely used format. It is slower than the default store, because each write copies and syncs
// whole pages. Damage anywhere in the file is found when it is opened and loaded.
//
// # Disk space
//
// The file grows with the log, and shrinks again by itself while the member runs. That also restores the speed of
// writes, which bbolt slows down in a file with many free pages.
//
// Shrinking begins when more than half of the file, and at least 4 MiB, has been free for some 500 writes. In an idle
// member, each second counts as a write. So a log that soon needs the space again keeps it. The entries then move to the
// front of the file, about 2 MiB with each write, and the end of the file is cut off.
//
// The file is never replaced. Shrinking needs no free disk space, except on a copy-on-write file system, and a crash
// loses nothing. The file keeps its lock, owner and mode, and may be a link or a bind mount. Every release that
// opens a file before it shrinks also opens it afterwards.
//
// On Windows, writes regain their speed, but the file keeps its size. The store also releases its lock for a moment
// there. If another process takes the file just then, the member stops with an error, and loses nothing.
//
// # Format
//
// In the file, bucket "meta" has the format version and the owner, bucket "groups" has a [record]
// for each group, and bucket "log/"+group has the group's entries: big-endian index to frame.
package boltlog
