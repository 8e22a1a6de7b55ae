//go:build !amd64 || purego

package prefetch

func load([]span) {}

func loadNear(_, _ uintptr) {}
