//go:build !older

package main

import "github.com/jraft-go/jraft/typed"

// kvOptions returns the options for the named variant of the benchmark's key-value service.
func kvOptions(system string) []typed.Option {
	switch system {
	case nameServiceSustain:
		return nil
	case nameServiceAtomic:
		return []typed.Option{manyKeys, typed.Atomic()}
	}
	return []typed.Option{manyKeys}
}
