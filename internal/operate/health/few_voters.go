package health

import "fmt"

// FewVoters is the kind of the finding that a group has fewer voters than it should have.
const FewVoters = "few-voters"

// OfVoters returns a warning if a group has fewer voters than its autopilot aims for.
func OfVoters(voters, wanted int) []Finding {
	if voters >= wanted {
		return nil
	}
	return []Finding{{Kind: FewVoters, Text: fmt.Sprintf("the group has %d of %d voters, so it survives fewer failures: "+
		"start another member, or lower the autopilot's number of voters", voters, wanted)}}
}
