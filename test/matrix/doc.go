// Package matrix checks that an operation makes progress while a fault lasts.
//
// A cell of the table plays one operation (operations_test.go) under one condition (conditions_test.go) in one setup
// (setups_test.go), on real members in virtual time. Its name is setup/operation/condition@role. All cells follow the
// script in play_test.go, and are judged by the rules in oracle_test.go. The cases that the manual allows are in
// excuses_test.go.
//
//	go -C test test ./matrix -run TestMatrix                                  # the cells that have ever failed
//	go -C test test ./matrix -run TestMatrix -cells . -timeout 0              # all cells
//	go -C test test ./matrix -run TestMatrix -cells '^pilot/leave/' -v -logs  # some cells, with the members' logs
//
// No verdict depends on real time. The script also fixes who leads each group and which machine a repair tries first.
// But Go chooses the order of goroutines and of maps, so two runs of a cell can differ in their events. A cell whose
// verdict depends on that order has found a fault: repeat it with -count.
package matrix
