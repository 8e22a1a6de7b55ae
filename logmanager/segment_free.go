package logmanager

import "github.com/jraft-go/jraft/internal/vfs"

// A file system that discards freed blocks holds up all writes meanwhile: some 80 ms for a segment.
// So the space of a removed segment is freed in steps, where the system allows it.
const (
	freeBytes = 4 << 20
	// While the log has less room than this, files are freed at once.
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
			defer p.free(file) // while it is open, removing it frees nothing
		} else {
			_ = file.Close() // nothing was written
		}
	}
	return files.Remove(name)
}

func (p *spares) freesInSteps() bool { return p.freeLater != nil && p.room.Load() >= ampleRoom }

// free closes a removed file, now or after it was shortened. A file that somebody else can still
// read keeps its bytes.
func (p *spares) free(file vfs.File) {
	o, ok := file.(vfs.Orphanable)
	if !ok || !p.freesInSteps() || !o.Orphaned() || !p.freeLater(file) {
		_ = file.Close() // nobody needs the content
	}
}
