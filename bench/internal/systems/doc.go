// Package systems has everything that the benchmark measures: this library, other Raft libraries, key-value servers,
// and a replicated log without Raft.
//
// Each member runs in a child process, whose main function calls [RunMember]. An experiment knows a system only by its
// name, and drives the members with the requests of package control. The clients of a library run in a member's
// process. The clients of a server have a process of their own.
//
// To add a library, implement the interface in system.go.
//
// The script build-baseline compiles this package against older releases of the library. Its build tags "older",
// "baseline" and "service" replace the code that such a release can't compile with stubs.
package systems
