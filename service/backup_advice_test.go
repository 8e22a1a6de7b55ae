package service_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestAdviceForABackupWithADroppedField(t *testing.T) {
	type (
		before struct{ Euros int }
		after  struct{ Cents int }
	)
	old := typed.New[before]()
	set := typed.Command(old, "set", func(s *before, _ raft.Entry, euros int) (int, error) {
		s.Euros = euros
		return euros, nil
	})
	synctest.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, old.NewMachine).Node("n1")
		_, err := set.Do(t.Context(), n, 1)
		require.NoError(t, err)
		var saved bytes.Buffer
		_, err = n.Backup(t.Context(), &saved)
		require.NoError(t, err)
		later := rafttest.New(t, 1, typed.New[after]().NewMachine).Node("n1")
		handler, r := admin.Handler(later, admin.WithAuthorize(func(*http.Request) error { return nil })), httptest.NewRecorder()

		handler.ServeHTTP(r, httptest.NewRequestWithContext(t.Context(), "POST", "/restore?hold=false", &saved))

		require.Equal(t, http.StatusBadRequest, r.Code)
		require.Contains(t, r.Body.String(), "a newer backup if your program has dropped a field")
	})
}
