package vfs

import (
	"os"

	"golang.org/x/sys/windows"
)

// openTemp creates a file that Windows deletes together with its last handle. An open file can't be unlinked there.
func openTemp(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL|windows.O_FILE_FLAG_DELETE_ON_CLOSE, fileMode)
}
