package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// A file system that discards (trims) freed blocks stalls all writes while it does so, for about 80 ms per segment.
// So the space of a removed segment is freed in steps of freeBytes, where the system allows it.
const (
	freeBytes = 4 << 20
	// ampleRoom is the available disk space needed to free deleted segments gradually. With less, their space is freed
	// at once.
	ampleRoom = 1 << 30
)

// removeFile removes the closed file of a segment.
func (p *spares) removeFile(name string) error {
	release := p.keepAllocated(name)
	defer release()
	return p.maker.files.Remove(name)
}

// keepAllocated opens a file that may be removed or replaced next. Its disk space then stays allocated, and the returned
// function can free it gradually. Where that is impossible, as on Windows, the file does not stay open.
func (p *spares) keepAllocated(name string) (release func()) {
	if !p.freesInSteps() {
		return func() {}
	}
	if file, err := p.maker.files.Open(name); err == nil {
		if _, ok := file.(vfs.Orphanable); ok {
			return func() { p.free(file) }
		}
		// The file was not written to, so an error from Close is harmless.
		_ = file.Close()
	}
	return func() {}
}

func (p *spares) freesInSteps() bool { return p.freeLater != nil && p.room.Load() >= ampleRoom }

// free releases the disk space of an open file that has been unlinked. If possible, it lets a background goroutine
// truncate the file gradually. Otherwise, for instance if the file has another hard link, it just closes the file.
func (p *spares) free(file vfs.File) {
	o, ok := file.(vfs.Orphanable)
	if !ok || !p.freesInSteps() || !o.Orphaned() || !p.freeLater(file) {
		_ = file.Close() // the content is no longer needed
	}
}
