//go:build !unix

package launch

import "os"

var freeze, thaw os.Signal
