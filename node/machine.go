package node

import "github.com/jraft-go/jraft/fsm"

// StateMachine returns [Options].StateMachine, for instance to read a group that [Host.Group] has
// found. Commands are applied to it concurrently, see [Query]. It is nil on a witness.
func (n *Node) StateMachine() fsm.StateMachine { return n.opts.StateMachine }
