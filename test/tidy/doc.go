// Package tidy has tests that lint the source tree. They check which packages may import each other, where goroutines
// and clocks may be used, and what must be documented. They set no size limits, so that nobody has to shorten a
// sentence to pass a test.
//
// Each rule has its own file, and is also run on a sample that violates it, to show that the rule can fail. You may
// change a rule or add an exception, if you state the reason.
package tidy
