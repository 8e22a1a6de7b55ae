//go:build !unix

package gauge

import "time"

// processorTime returns 0, because the processor time of this process is unknown.
func processorTime() time.Duration { return 0 }
