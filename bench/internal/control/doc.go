// Package control defines the messages between an experiment and the processes that it measures.
//
// The experiment writes a [Request] to a process's standard input, and reads one [Answer] from its standard output.
// A new process first sends an Answer with its address, without being asked. The process may be another build of the
// benchmark, which the flag -baseline names.
package control
