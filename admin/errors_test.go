package admin

import (
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// A bootstrap also times out beside a copy of a group, and a member that stays out of its group never catches up. All machines
// run then, and only the error's text says what to do.
func TestAdviceAfterTimeoutRefersToTheError(t *testing.T) {
	for _, cause := range []error{errNoBootstrap, raft.ErrCatchUp} {
		w := httptest.NewRecorder()

		fail(w, cause)

		require.Contains(t, w.Body.String(), `"next": "do what the error says`)
	}
}
