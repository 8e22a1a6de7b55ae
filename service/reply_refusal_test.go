package service

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

type (
	resultCode int
	shortfall  struct{ Euros int }
	soldOut    struct{}
	failedRows []int
	jobStatus  struct{ Problem string }
	envelope   struct {
		*shortfall
		Items []int
	}
)

func (c resultCode) Error() string { return fmt.Sprint("code ", int(c)) }
func (s *shortfall) Error() string { return fmt.Sprint(s.Euros, " euros are missing") }
func (soldOut) Error() string      { return "sold out" }

func (failedRows) Error() string  { return "some rows have failed" }
func (s jobStatus) Error() string { return s.Problem }

func TestAValueThatIsAnErrorIsTheError(t *testing.T) {
	reply := func(value any, err error) string {
		w := httptest.NewRecorder()
		Reply(w, value, err)
		return fmt.Sprint(w.Code, " ", w.Body)
	}
	for _, refusal := range []error{errors.New("no funds"), Error(402, "no funds"), resultCode(7), &shortfall{}, soldOut{},
		failedRows{3}, jobStatus{"stuck"}, envelope{shortfall: &shortfall{5}}} {
		require.Equal(t, reply(nil, refusal), reply(refusal, nil))
		require.Equal(t, reply(nil, refusal), reply(node.Result{Value: refusal}, nil))
		require.Equal(t, reply(nil, raft.ErrBusy), reply(refusal, raft.ErrBusy), "the error of the call comes first")
	}
	require.Equal(t, "200 null\n", reply((*shortfall)(nil), nil))
	require.Equal(t, "200 null\n", reply(nil, nil))
	require.Equal(t, "200 0\n", reply(resultCode(0), nil))
	require.Equal(t, "200 []\n", reply(failedRows{}, nil))
	require.Equal(t, `200 {"Problem":""}`+"\n", reply(jobStatus{}, nil))
	require.Equal(t, `200 {"Items":[1]}`+"\n", reply(envelope{Items: []int{1}}, nil))
}
