package admin_test

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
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
	bubble.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, old.NewMachine).Node("n1")
		_, err := set.Do(t.Context(), n, 1)
		require.NoError(t, err)
		saved := backup(t, n, "")

		r := send(t, rafttest.New(t, 1, typed.New[after]().NewMachine).Node("n1"), "POST /restore", bytes.NewReader(saved), anybody)

		require.Equal(t, http.StatusBadRequest, r.Code)
		require.Contains(t, r.Body.String(), "a newer backup if your program has dropped a field")
	})
}
