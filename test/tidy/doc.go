// Package tidy has tests that hold the source tree to its rules: who may import whom, where
// goroutines and clocks may occur, what must be documented. They check what can be wrong, never how
// much there is of something: none should ever make anybody cut a sentence.
//
// There is one file for each rule. Each rule is also tested with a sample that breaks it, so that
// none is a rule that cannot fail. A rule may be changed, or an exception added to its list, with a
// reason.
package tidy
