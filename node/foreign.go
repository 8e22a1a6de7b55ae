package node

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// foreign returns the name of the other Raft library that has members in the group, or "" if there is none. See
// [transport.Foreign].
func (o *Options) foreign() string {
	if f, ok := o.Transport.(transport.Foreign); ok {
		return f.Library()
	}
	return ""
}

// unknownToForeign rejects the named feature if the group may have members of another Raft library, which don't support
// it.
func (o *Options) unknownToForeign(what string) error {
	if name := o.foreign(); name != "" {
		return fmt.Errorf("%w: %s has no %s, and its members can be in this group", raft.ErrNotAllowed,
			name, what)
	}
	return nil
}

func (o *Options) validateForeign(bad func(string, any, string)) {
	name := o.foreign()
	if name == "" {
		return
	}
	if len(o.Peers)+len(o.Learners) > 0 {
		bad("Peers", fmt.Sprintf("a list of %d, with %d learners", len(o.Peers), len(o.Learners)),
			"none: members of "+name+" can't read the first entry that it makes; add this member to their "+
				"group")
	}
	if o.Witness {
		bad("Witness", true, "false: members of "+name+" know no witnesses")
	}
	if o.LeaseReads {
		bad("LeaseReads", true, "false: voters of "+name+" promise no leases")
	}
}
