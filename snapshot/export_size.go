package snapshot

import "io"

// SizeOfExport returns how many bytes an exported snapshot has, for an archive or an upload that
// needs to know beforehand. It reads no more than the beginning.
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
