// Package careless checks that the default options protect an operator who makes mistakes.
//
// A cell of the table makes one mistake (mistakes_test.go, hurried_test.go) with one way to run the library (columns_test.go),
// on real members in virtual time. Its name is column/mistake. The programs set only the required options and a logger, and can't tell that their
// network is in memory. A cell passes if each call is answered rightly, or fails and the product says why (oracle_test.go).
//
//	go -C test test ./careless -run TestCareless                                   # all cells
//	go -C test test ./careless -run TestCareless -cells '^cluster/clone' -v -logs  # some cells, with the members' logs
//
// No verdict depends on real time. But Go chooses the order of goroutines and of maps, so repeat a cell with -count if its
// failure does not recur.
package careless
