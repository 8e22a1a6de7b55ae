//go:build older

package main

import "github.com/jraft-go/jraft/typed"

// The script build-baseline compiles this program against an older library, which may lack typed.Isolated.
var option = typed.Atomic()
