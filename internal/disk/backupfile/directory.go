package backupfile

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// IsUnpacked reports whether path is a directory with an extracted backup archive.
func IsUnpacked(path string) bool {
	_, err := os.Stat(filepath.Join(path, contentsName))
	return err == nil
}

// PackDir rebuilds a backup archive from its extracted files in dir, and writes it to w.
func PackDir(w io.Writer, dir string) error {
	out := tar.NewWriter(w)
	if err := packFile(out, dir, contentsName); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("it is a directory without %s: name the file of a backup", contentsName)
	} else if err != nil {
		return err
	}
	list, err := os.ReadDir(dir)
	for i := 0; err == nil && i < len(list); i++ {
		if strings.HasSuffix(list[i].Name(), ".backup") && !list[i].IsDir() {
			err = packFile(out, dir, list[i].Name())
		}
	}
	if err != nil {
		return err
	}
	return out.Close()
}

func packFile(out *tar.Writer, dir, name string) error {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil {
		err = out.WriteHeader(&tar.Header{Name: name, Size: info.Size()})
	}
	if err == nil {
		_, err = io.Copy(out, f)
	}
	return err
}
