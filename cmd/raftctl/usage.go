package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// refuseUnknown makes a misspelled subcommand an error. Cobra would print the help, and succeed.
func refuseUnknown(c *cobra.Command) {
	c.SuggestionsMinimumDistance = 2
	c.Flags().SetInterspersed(false) // don't parse the flags that follow a misspelled subcommand
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return c.Help()
		}
		err := fmt.Errorf("unknown command %q for %q", args[0], c.CommandPath())
		if similar := c.SuggestionsFor(args[0]); len(similar) > 0 {
			err = fmt.Errorf("%w. Did you mean %s?", err, strings.Join(similar, " or "))
		}
		return err
	}
}

// refuseEmpty rejects empty arguments and flag values, which usually come from an unset shell variable. The command
// would otherwise fall back to a default: it might transfer leadership to any voter, or act on the group at
// $RAFTCTL_ADDR.
func refuseEmpty(c *cobra.Command, args []string) error {
	if c.Name() == cobra.ShellCompRequestCmd { // shell completion passes an empty word
		return nil
	}
	if i := slices.IndexFunc(args, func(a string) bool { return strings.TrimSpace(a) == "" }); i >= 0 {
		return fmt.Errorf("argument %d is empty", i+1)
	}
	for _, name := range []string{"addr", "remove", "voter", "group", "state", "leader", "member"} {
		f := c.Flags().Lookup(name)
		if f != nil && f.Changed && strings.Trim(f.Value.String(), "[]\", \r\n") == "" {
			return fmt.Errorf("--%s is empty", name)
		}
	}
	return nil
}
