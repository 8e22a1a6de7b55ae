package cli

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/vfs"
)

// NewFile creates a file, and calls write to fill it. The file appears only when it is complete and durable.
func NewFile(name string, write func(io.Writer) error) (bytes int64, err error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return 0, Failed(fmt.Errorf("%s is a directory", name), "name a new file in that directory")
	}
	if _, err := os.Lstat(name); err == nil {
		return 0, Failed(fmt.Errorf("%s exists", name), "choose another name, or remove the file")
	}
	dir, err := vfs.NewTempDir(filepath.Dir(name))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, MissingDirectory(name)
	}
	if err != nil {
		return 0, err
	}
	defer dir.Remove()
	f, err := os.OpenFile(filepath.Join(dir.Path, filepath.Base(name)+".part"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	err = write(f)
	var gaps error
	if i, ok := errors.AsType[Incomplete](err); ok {
		name, gaps, err = name+IncompleteSuffix, i, nil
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

// Incomplete marks an error after which the partly written file should be kept. The file's name gets the suffix
// ".incomplete".
type Incomplete struct{ Err error }

// Error implements error.
func (i Incomplete) Error() string { return i.Err.Error() }

// Unwrap returns the underlying error.
func (i Incomplete) Unwrap() error { return i.Err }

// IncompleteSuffix ends the name of a file that was kept after an [Incomplete] error.
const IncompleteSuffix = ".incomplete"

// MissingDirectory returns the failure for a new file whose directory does not exist.
func MissingDirectory(name string) error {
	next := "create that directory, or name a file in another one"
	if strings.HasPrefix(name, "~") {
		next = "write the full path, because no shell has expanded the ~"
	}
	return Failed(fmt.Errorf("the directory %s does not exist", filepath.Dir(name)), next)
}

// StandardStream is the file name that stands for standard input or output.
const StandardStream = "-"

// CertificatesIn returns the certificates in a PEM file.
func CertificatesIn(name string) ([]*x509.Certificate, error) {
	file, err := certs.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return file.Certificates()
}
