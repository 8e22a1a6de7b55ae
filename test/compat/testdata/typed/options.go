package main

import "github.com/jraft-go/jraft/typed"

// options returns further options for typed.New. To roll out a new option, a test builds the program with another
// file in place of this one. Further files may register commands, and add routes to http.DefaultServeMux.
func options() []typed.Option { return nil }
