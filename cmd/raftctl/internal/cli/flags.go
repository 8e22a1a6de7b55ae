package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/raft"
)

// YesFlag adds the flag without which a command only says what it would do.
func YesFlag(c *cobra.Command, yes *bool) *cobra.Command {
	c.Flags().BoolVar(yes, "yes", false, "make the change; without this flag, only print what would happen")
	return c
}

// ExceptFlag adds the flag --except to a command.
func ExceptFlag(c *cobra.Command, except *[]string) {
	c.Flags().StringArrayVar(except, "except", nil,
		"if there are many groups, leave out the group with this `id`; several with commas")
}

// Without returns the groups that --except does not name.
func Without(groups []raft.GroupID, except []string) ([]raft.GroupID, error) {
	groups = slices.Clone(groups)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(except))) {
		at, found := slices.BinarySearch(groups, raft.GroupID(id))
		if !found {
			return nil, Failed(fmt.Errorf("there is no group %q", id), "correct --except")
		}
		groups = slices.Delete(groups, at, at+1)
	}
	return groups, nil
}

// Items splits the given strings at commas and line breaks. It trims each item, and skips empty items.
func Items(lists ...string) (all []string) {
	for item := range strings.SplitSeq(strings.ReplaceAll(strings.Join(lists, ","), "\n", ","), ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			all = append(all, item)
		}
	}
	return all
}
