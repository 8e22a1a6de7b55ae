package statetype

import (
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
)

// EncoderID returns a text that changes whenever a method MarshalBinary of the values in the state's Maps may have changed.
// It returns "" if there is no such method, or if the executable can't be read.
func (t *Type) EncoderID() string {
	if !t.packed.HasMapWithUserCode() || executableID() == "" {
		return ""
	}
	return executableID() + " " + t.goType.String()
}

var executableID = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	sum := crc32.NewIEEE()
	size, err := io.Copy(sum, f)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%d-%08x", size, sum.Sum32())
})
