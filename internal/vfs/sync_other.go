//go:build !linux

package vfs

import (
	"errors"
	"os"
	"time"
)

func syncData(f *os.File) error { return f.Sync() }

func writeBack(*os.File, int64, int64) error { return errors.ErrUnsupported }

func allocate(*os.File, int64) error { return errors.ErrUnsupported }

func fillHoles(*os.File, int64) (lacksRoom bool) { return false }

func birthOf(*os.File) time.Time { return time.Time{} }
