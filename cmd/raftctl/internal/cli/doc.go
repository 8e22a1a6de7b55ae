// Package cli has the conventions that all commands of raftctl follow.
//
// A command prints its result through an [Output], as text or as JSON. Text that comes from a member or a file passes
// through [Printable] first. A command fails with a [Failure], which says whether anything was changed, what to do
// next, and which exit code scripts get. A file that a command creates with [NewFile] appears only when it is durable.
package cli
