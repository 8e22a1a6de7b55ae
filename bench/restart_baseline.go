//go:build baseline

package main

import (
	"errors"
	"io"
)

func runRestartHost([]string, io.Writer) error {
	return errors.New("this version of the library has no Host")
}
