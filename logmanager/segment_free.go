package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// A file system that discards (trims) freed blocks stalls all writes while it does so, for about 80 ms per segment.
// So the space of a removed segment is freed in steps of freeBytes, where the system allows it.
const (
	freeBytes = 4 << 20
	// ampleRoom is the free space below which removed files are freed at once instead of in steps.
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
			defer p.free(file) // the open handle keeps Remove from freeing the space all at once
		} else {
			_ = file.Close() // nothing was written
		}
	}
	return files.Remove(name)
}

func (p *spares) freesInSteps() bool { return p.freeLater != nil && p.room.Load() >= ampleRoom }

// free closes a removed file, either now or after freeLoop has truncated it in steps. A file that is still reachable
// elsewhere, such as through a hard link, is not truncated.
func (p *spares) free(file vfs.File) {
	o, ok := file.(vfs.Orphanable)
	if !ok || !p.freesInSteps() || !o.Orphaned() || !p.freeLater(file) {
		_ = file.Close() // the content is no longer needed
	}
}
