//go:build older

package main

import "errors"

// grpcCalls is a stub for the script build-baseline, because older commits lack the packages for gRPC services.
func grpcCalls(string) func(count int) (feature, baseline load) {
	return func(int) (feature, baseline load) {
		check(errors.New("a baseline has no rows for gRPC; choose others with -rows"))
		return nil, nil
	}
}
