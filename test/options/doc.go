// Package options checks that the options which a member accepts give a group that works, or a warning that names them.
//
// The table in values_test.go has values for each option. TestLongEachValue tries each value alone, in virtual time: from a group's
// first start, across a restart, through Tune, and in a Host. TestEveryOptionHasValues fails if a new option is missing from
// the table.
//
//	JRAFT_LONG=1 go -C test test ./options -run 'TestLongEachValue/WindowBytes'
//
// If a case never ends, a member spins, which stops the virtual time. The timeout of go test then names the case.
package options
