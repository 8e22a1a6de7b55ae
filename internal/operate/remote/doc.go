// Package remote is the client for the HTTP endpoints of package admin. It carries out the commands of raftctl, and the calls of
// admin.Client.
//
// A [Client] owns the addresses, the credentials and the deadline of one command. Only this package attaches
// credentials to a request, and decides whether an address that a member advertises may receive them (find.go).
//
// [Call] sends a change. It tries the members in turn, and goes on to the next member only if nothing was changed.
// Otherwise its error says that the outcome is unknown.
//
// [Client.Look] asks all members of one group, and [Client.LookAtHosts] asks processes that run many groups. Both merge
// the answers into a [View], and judge each group's health (judge.go). A cluster judges itself, so a [ClusterClient]
// needs only one of its processes. [Client.Examine] makes the health check of "raftctl members" in all three cases.
package remote
