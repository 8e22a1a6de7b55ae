//go:build !older

package systems

import "github.com/jraft-go/jraft/typed"

// kvOptions returns the options for the named variant of the benchmark's key-value service.
func kvOptions(system string) []typed.Option {
	switch system {
	case NameServiceSustain:
		return nil
	case NameServiceAtomic:
		return []typed.Option{manyKeys}
	}
	return []typed.Option{manyKeys, typed.NoRollback()}
}
