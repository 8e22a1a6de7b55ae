package typed_test

import (
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type Files struct{ ByPath typed.Map[string, File] }

type File struct{ Writes int }

func (f *Files) Write(_ raft.Entry, path string) (struct{}, error) {
	return struct{}{}, f.ByPath.Update(path, func(file *File) error {
		file.Writes++
		return nil
	})
}

func (f *Files) List(prefix string) (paths []string, _ error) {
	for path := range f.ByPath.From(prefix) {
		if !strings.HasPrefix(path, prefix) || len(paths) == 1000 {
			break
		}
		paths = append(paths, path)
	}
	return paths, nil
}

func ExampleMap() {
	var files Files
	for _, path := range []string{"/etc/hosts", "/bin/sh", "/var/log", "/etc/fstab"} {
		_, _ = files.Write(raft.Entry{}, path)
	}
	fmt.Println(files.List("/etc/"))
	// Output: [/etc/fstab /etc/hosts] <nil>
}
