package demo

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"
)

// reconfigure changes the membership under load. It grows the group from three members to five, replaces two of them
// while it kills the leader, and shrinks the group back to three.
func (d *demo) reconfigure(ctx context.Context) error {
	steps := []func(context.Context) error{d.grow, d.transfer, d.replace, d.shrink}
	if d.Duration == 0 {
		d.Duration = 15 * time.Second
	}
	part := d.Duration / time.Duration(len(steps)+1)
	for i, step := range steps {
		if err := d.sleepUntil(ctx, time.Duration(i+1)*part); err != nil {
			return err
		}
		start := time.Since(d.load.start)
		if err := step(ctx); err != nil {
			return err
		}
		pause := d.load.longestPause(start)
		d.pauses = append(d.pauses, pause)
		d.log("done. The longest time without an acknowledged increment was %d ms", pause.Milliseconds())
	}
	return d.sleepUntil(ctx, d.Duration)
}

func (d *demo) grow(ctx context.Context) error {
	added, err := d.cluster.add(2)
	if err != nil {
		return err
	}
	d.log("GROW: %s start with empty disks, and are added to the group", names(added))
	if err := d.startAll(added); err != nil {
		return err
	}
	return d.cluster.members[0].post(ctx, "/members", change(added, nil))
}

func (d *demo) startAll(members []*process) error {
	for _, p := range members {
		if err := d.cluster.start(p); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) transfer(ctx context.Context) error {
	to := d.cluster.members[len(d.cluster.members)-1]
	d.log("TRANSFER: leadership goes to %s, without an election", to.id)
	return d.cluster.members[0].post(ctx, "/transfer", url.Values{"to": {to.id}})
}

// replace replaces two members in one change. The new members start only once the change is in progress, so the change
// can't finish before the leader is killed.
func (d *demo) replace(ctx context.Context) error {
	leader, _ := d.cluster.leader(ctx)
	if leader == nil {
		return errNoLeader
	}
	followers := slices.DeleteFunc(slices.Clone(d.cluster.members),
		func(p *process) bool { return p == leader })
	removed, asked := followers[:2], followers[2]
	added, err := d.cluster.add(2)
	if err != nil {
		return err
	}
	d.log("REPLACE: %s by %s in one change, and the leader is killed in the middle of it",
		names(removed),
		names(added))
	done := make(chan error, 1)
	go func() { done <- asked.post(ctx, "/members", change(added, removed)) }()
	err = await(ctx, "for the change to begin", func() bool {
		s, err := d.cluster.status(ctx, leader)
		return err == nil && s.Changing
	})
	if err != nil {
		return err
	}
	if err := d.startAll(added); err != nil {
		return err
	}
	dead, _, err := d.killLeader(ctx)
	if err != nil {
		return err
	}
	if err := <-done; err != nil {
		return err
	}
	d.log("the new leader has completed the change")
	d.cluster.stop(removed...)
	return d.restart(ctx, dead)
}

func (d *demo) shrink(ctx context.Context) error {
	leader, _ := d.cluster.leader(ctx)
	if leader == nil {
		return errNoLeader
	}
	i := slices.Index(d.cluster.members, leader)
	removed := []*process{leader, d.cluster.members[(i+1)%len(d.cluster.members)]}
	d.log("SHRINK: %s leave the group. %s leads, and hands over at the end", names(removed), leader.id)
	if err := d.cluster.members[(i+2)%len(d.cluster.members)].post(ctx, "/members",
		change(nil, removed)); err != nil {
		return err
	}
	d.cluster.stop(removed...)
	return nil
}

// change returns the query parameters of POST /members for a membership change.
func change(add, remove []*process) url.Values {
	query := url.Values{}
	for _, p := range add {
		query.Add("add", p.id+"="+p.addr)
	}
	for _, p := range remove {
		query.Add("remove", p.id)
	}
	return query
}

func names(members []*process) string {
	var ids []string
	for _, p := range members {
		ids = append(ids, p.id)
	}
	return strings.Join(ids, " and ")
}

var errNoLeader = errors.New("the group has no leader")
