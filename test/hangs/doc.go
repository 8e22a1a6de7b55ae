// Package hangs lets a program's logger block, and each of its other functions that a member or a transport calls. It
// tests that the logger stops nothing, and that no other function stops more than its own member.
package hangs
