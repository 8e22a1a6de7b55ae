package node

import "github.com/jraft-go/jraft/fsm"

// StateMachine returns [Options].StateMachine, or nil on a witness. It is useful for a node obtained from [Host.Group].
// Commands are applied to the state machine concurrently; see [Query].
func (n *Node) StateMachine() fsm.StateMachine { return n.opts.StateMachine }
