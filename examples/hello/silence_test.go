package main

import "github.com/jraft-go/jraft/internal/test/logtest"

func init() { logtest.SilenceDefault() }
