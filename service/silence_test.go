package service

import "github.com/jraft-go/jraft/internal/test/logtest"

func init() { logtest.SilenceDefault() }
