package main

import (
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" { // the tests start this program as their server
		main()
		return
	}
	m.Run()
}
