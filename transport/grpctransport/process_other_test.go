//go:build !linux && !darwin

package grpctransport

import (
	"errors"
	"time"
)

func cpuTime() (time.Duration, error) { return 0, errors.ErrUnsupported }

func limitOpenFiles(uint64) error { return errors.ErrUnsupported }
