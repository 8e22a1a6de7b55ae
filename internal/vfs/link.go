package vfs

import "io"

// Linker is optionally implemented by the reader of a snapshot's file. A wrapper of such a reader forwards the method, unless
// it changes the bytes.
type Linker interface {
	// TryLink creates a hard link at a path of the operating system, and reports whether it has. The linked file is durable,
	// and has exactly the bytes that the reader returns. Only reading verifies those bytes.
	TryLink(path string) bool
}

// TryLink returns false unless r is a [Linker] that has created the link.
func TryLink(r io.Reader, path string) bool {
	linker, ok := r.(Linker)
	return ok && linker.TryLink(path)
}

// IsOSFile reports whether f is a file of the operating system, whichever [FS] has opened it.
func IsOSFile(f File) bool {
	_, ok := f.(osFile)
	return ok
}
