package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// replica is a row of the admin route that lists the groups of one process.
type replica struct {
	Group, State, Role string
	Voters             []string
}

func (r replica) tenant() string {
	name, _, _ := strings.Cut(r.Group, ".")
	return name
}

// survey asks each process for its replicas.
func (d *demo) survey(ctx context.Context) (map[*process][]replica, error) {
	all := map[*process][]replica{}
	for _, p := range d.running() {
		var page struct{ Groups []replica }
		if err := send(ctx, "GET", p.url+"/raft/groups", "", time.Time{}, &page); err != nil {
			// The process may still be joining the cluster. Use %v instead of %w, so that a 404 does not end the
			// retries.
			return nil, fmt.Errorf("%s lists no groups: %v", p.id, err)
		}
		all[p] = page.Groups
	}
	return all, nil
}

// settle waits until the cluster has placed all replicas by itself, and then prints where they are.
func (d *demo) settle(ctx context.Context) error {
	began := time.Now()
	return retry(ctx, func(ctx context.Context) error {
		if err := context.Cause(d.load.ctx); err != nil {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		all, err := d.survey(ctx)
		if err == nil {
			err = checkPlacement(all)
		}
		if err == nil {
			d.say("After %.0f s, every tenant has three replicas in three zones (* leads):",
				time.Since(began).Seconds())
			d.show(all)
		}
		return err
	})
}

// checkPlacement returns an error unless every tenant has one healthy voter in each zone, and the
// processes of a zone have about equal shares.
func checkPlacement(all map[*process][]replica) error {
	zones, sizes := map[string][]string{}, map[string]int{}
	for p := range all {
		sizes[p.zone]++
	}
	for p, replicas := range all {
		count := 0
		for _, r := range replicas {
			if name := r.tenant(); slices.Contains(tenants, name) {
				if r.State != "ok" || !slices.Contains(r.Voters, p.id) {
					return fmt.Errorf("the replica of %s on %s is %s, with %v", name, p.id, r.State, r.Voters)
				}
				zones[name] = append(zones[name], p.zone)
				count++
			}
		}
		if count < len(tenants)/sizes[p.zone]-2 {
			return fmt.Errorf("%s has only %d replicas", p.id, count)
		}
	}
	for _, name := range tenants {
		slices.Sort(zones[name])
		if !slices.Equal(zones[name], []string{"east", "north", "west"}) {
			return fmt.Errorf("%s has replicas in %v", name, zones[name])
		}
	}
	return nil
}

func (d *demo) show(all map[*process][]replica) {
	for _, p := range d.running() {
		line := fmt.Sprintf("  %s %-6s", p.id, p.zone)
		for _, name := range tenants {
			cell := " ."
			if i := slices.IndexFunc(all[p], func(r replica) bool { return r.tenant() == name }); i >= 0 {
				cell = name
				if all[p][i].Role == "leader" {
					cell += "*"
				}
			}
			line += fmt.Sprintf(" %-5s", cell)
		}
		d.say("%s", strings.TrimRight(line, " "))
	}
}

func (d *demo) checkGuestsAreGone(ctx context.Context) error {
	all, err := d.survey(ctx)
	for p, replicas := range all {
		for _, r := range replicas {
			if !slices.Contains(tenants, r.tenant()) {
				return fmt.Errorf("%s keeps a replica of the deleted tenant %s", p.id, r.tenant())
			}
		}
	}
	return err
}
