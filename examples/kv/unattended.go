package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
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

// launch starts the member. If there are seeds, an autopilot does that in the background, and ends
// with the member.
func (s *service) launch(ctx context.Context, m node.Options, o *autopilot.Options) (err error) {
	if o.Seeds == nil && o.SeedName == "" {
		s.node, err = node.Start(m)
		return err
	}
	s.starting.Store(true)
	s.pilot, err = autopilot.Launch(ctx, m, *o)
	return err
}

// awaitMember returns when the member runs. On its first start, it has to find its group first.
func (s *service) awaitMember() (err error) {
	if s.pilot != nil {
		s.node, err = s.pilot.Wait()
		s.starting.Store(err != nil)
	}
	return err
}

// admin returns the probes, the page and the routes for raftctl.
func (s *service) admin() http.Handler {
	options := []admin.Option{admin.WithAuthorize(s.authorize), admin.WithReady(s.ready)}
	if s.pilot != nil {
		return admin.PilotHandler(s.pilot, options...)
	}
	return admin.Handler(s.node, options...)
}

func (s *service) ready() error {
	if s.starting.Load() {
		return errStarting
	}
	return s.running.Err()
}
