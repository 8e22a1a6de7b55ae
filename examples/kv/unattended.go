package main

import (
	"context"
	"flag"
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/node"
)

// pilotFlags adds the flags with which members found, join and repair their group by themselves.
func pilotFlags(flags *flag.FlagSet) *autopilot.Options {
	o := &autopilot.Options{}
	flags.Func("seeds", "instead of --peers: where to look for the group, `host:port,...`",
		func(list string) error {
			// An empty item stays, and is refused: it is what an unset variable leaves of a seed.
			list = strings.TrimSuffix(strings.TrimSpace(strings.TrimPrefix(list, "\ufeff")), ",")
			o.Seeds = regexp.MustCompile(`\s*,\s*|\s+`).Split(strings.TrimSpace(list), -1)
			return nil
		})
	flags.StringVar(&o.SeedName, "seed-name", "", "instead of --seeds: a `name:port` of all machines")
	flags.Func("admit", "with seeds: `pattern` of the ids that may join, such as kv-*",
		func(pattern string) error {
			o.Admit = func(a autopilot.Applicant) error {
				if ok, _ := path.Match(pattern, string(a.ID)); !ok {
					return fmt.Errorf("its id does not match --admit=%s", pattern)
				}
				return nil
			}
			_, err := path.Match(pattern, "")
			return err
		})
	flags.IntVar(&o.Expect, "expect", 3, "with seeds: `number` of machines that found the group")
	flags.IntVar(&o.Voters, "voters", 3, "with seeds: `number` of voters; the others are learners")
	flags.DurationVar(&o.DeadAfter, "dead-after", 10*time.Minute,
		"with seeds: `time` after which a silent member is replaced")
	return o
}

// start starts the member, with an autopilot if there are seeds. That ends with the member.
func start(ctx context.Context, member node.Options, o *autopilot.Options) (*node.Node, error) {
	if o.Seeds == nil && o.SeedName == "" {
		return node.Start(member)
	}
	pilot, err := autopilot.Start(ctx, member, *o)
	if err != nil {
		return nil, err
	}
	return pilot.Node(), nil
}
