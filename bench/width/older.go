//go:build older

package main

import "errors"

// This file has stubs for the script build-baseline, because older commits lack the features of these rows.

var eitherWrites, timedReads, adminStatuses, adminBackups = missing, missing, missing, missing

func grpcCalls(string) func(count int) (feature, baseline load) { return missing }

func missing(int) (feature, baseline load) {
	check(errors.New("a baseline lacks this row; choose others with -rows"))
	return nil, nil
}
