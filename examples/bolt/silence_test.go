package bolt_test

import "github.com/jraft-go/jraft/internal/test/logtest"

func init() { logtest.SilenceDefault() }
