//go:build older && service

package systems

import "github.com/jraft-go/jraft/typed"

// kvOptions returns the options of the key-value service in a build against an older release, whose commands
// are not atomic by default.
func kvOptions(string) []typed.Option { return []typed.Option{manyKeys} }
