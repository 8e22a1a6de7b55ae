package replica

import (
	"github.com/jraft-go/jraft/logmanager"
)

// forwardOnly reports whether the program has supplied a log store that can't rewind.
func (o *Options) forwardOnly() bool {
	s, ok := o.Store.(logmanager.RewindingStore)
	return o.Store != nil && !(ok && s.CanRewind())
}
