//go:build !older

package main

import "github.com/jraft-go/jraft/typed"

var option = typed.Isolated()
