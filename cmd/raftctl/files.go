package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/vfs"
)

// newFile creates a file, and calls write to fill it. The file appears only when it is complete and durable.
func newFile(name string, write func(io.Writer) error) (bytes int64, err error) {
	if _, err := os.Lstat(name); err == nil {
		return 0, failed(fmt.Errorf("%s exists", name), "choose another name, or remove the file")
	}
	return replaceFile(name, write)
}

// incomplete marks an error after which the partly written file should be kept. The file's name gets the suffix
// ".incomplete".
type incomplete struct{ err error }

// Error implements error.
func (i incomplete) Error() string { return i.err.Error() }

// Unwrap returns the underlying error.
func (i incomplete) Unwrap() error { return i.err }

const incompleteSuffix = ".incomplete"

// replaceFile is like newFile, but replaces an older file.
func replaceFile(name string, write func(io.Writer) error) (bytes int64, err error) {
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.part")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name()) // fails harmlessly after the rename
	err = write(f)
	var gaps error
	if i, ok := errors.AsType[incomplete](err); ok {
		name, gaps, err = name+incompleteSuffix, i, nil
	}
	info, statErr := f.Stat()
	if err = errors.Join(err, f.Sync(), statErr, f.Close()); err != nil {
		return 0, err
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return 0, err
	}
	return info.Size(), cmp.Or(vfs.OS().SyncDir(filepath.Dir(name)), gaps)
}

// writeFile writes a file that only its owner can read. It atomically replaces an existing file.
func writeFile(name string, data []byte) error {
	_, err := replaceFile(name, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	return err
}
