// Package sofatest runs members of sofa-jraft, the Java library, for tests and examples. Their state machine is a
// counter. [Counter] is the same state machine in Go, and the two can be compared by a hash.
//
// It needs a JDK of version 25 or later and Maven, which gets sofa-jraft from Maven Central when
// the first member is started. [Ready] says what is missing.
package sofatest
