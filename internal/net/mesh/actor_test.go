package mesh

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

type notedActor struct {
	Actor
	acted []bool
}

func (a *notedActor) Receive([]raft.Message)       { a.acted = append(a.acted, false) }
func (a *notedActor) ReceiveAndAct([]raft.Message) { a.acted = append(a.acted, true) }

func TestInlineDeliveryStopsWithASecondGroup(t *testing.T) {
	var mesh Transport
	var a notedActor
	mesh.wrapHandler("a", &a).Receive(nil)
	restarted := mesh.wrapHandler("a", &a)
	restarted.Receive(nil)
	mesh.wrapHandler("b", &a).Receive(nil)
	restarted.Receive(nil)
	require.Equal(t, []bool{true, true, false, false}, a.acted)
}
