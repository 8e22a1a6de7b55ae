package main

import "github.com/jraft-go/jraft/typed"

func options() []typed.Option { return []typed.Option{typed.NoRollback()} }
