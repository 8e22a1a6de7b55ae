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
	files := p.maker.files
	if !p.freesInSteps() {
		return files.Remove(name)
	}
	if file, err := files.Open(name); err == nil {
		if _, ok := file.(vfs.Orphanable); ok {
			// Keep the file open while it is unlinked. Its disk space then stays allocated, and p.free can release it
			// gradually.
			defer p.free(file)
		} else {
			// The file was not written to, so an error from Close is harmless.
			_ = file.Close()
		}
	}
	return files.Remove(name)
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
