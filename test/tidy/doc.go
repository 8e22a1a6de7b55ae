// Package tidy has tests that hold the source tree to its rules: who may import whom, where goroutines and clocks may
// occur, what must be documented. The tests look for mistakes and set no size limits, so that no test ever makes
// anybody shorten a sentence.
//
// There is one file for each rule. Each rule is also tested with a sample that breaks it, to show that the rule can
// fail. A rule may be changed, or an exception added to its list, with a reason.
package tidy
