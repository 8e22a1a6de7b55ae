package bridge

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// ErrLongQueries is part of the error of a query of typed.Isolated that was ended because older queries keep too many
// copies of the state. A watch runs such a query again. It needs no backoff, because the query was ended after a second.
var ErrLongQueries = fmt.Errorf("%w: too many long queries", raft.ErrBusy)
