//go:build !linux

package pebblestate

func readCached(uintptr, []byte, int64) (n int, supported bool) { return 0, false }
