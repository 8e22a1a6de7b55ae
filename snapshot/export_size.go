package snapshot

import "io"

// SizeOfExport returns the size in bytes of the exported snapshot in r, for an archive or an upload that needs the
// size in advance. It reads only the header and the manifest.
func SizeOfExport(r io.Reader) (int64, error) {
	m, err := readExportHead(r)
	if err != nil {
		return 0, err
	}
	size := int64(exportHead + len(m.raw) + exportTail)
	for i := range m.files {
		size += m.files[i].Size
	}
	return size, nil
}
