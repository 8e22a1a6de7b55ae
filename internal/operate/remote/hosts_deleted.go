package remote

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// reports fetches GET /placement from all Hosts in the view. A Host that does not answer gets an empty report.
func (c *Client) reports(ctx context.Context, v *View) balance.Cluster {
	c = c.ForGroup("", c.addrs)
	answers := make([]balance.Process, len(v.Hosts))
	var asked sync.WaitGroup
	for i, h := range v.Hosts {
		asked.Go(func() { answers[i], _ = getJSON[balance.Process](ctx, c, h.addr, "/placement") })
	}
	asked.Wait()
	all := balance.Cluster{}
	for i, h := range v.Hosts {
		all[h.ID] = &answers[i]
	}
	return all
}

// DropDeleted removes deleted groups from v, and returns their IDs. The returned function reports whether a remaining
// group has been deleted since.
func (c *Client) DropDeleted(
	ctx context.Context, v *View,
) (dropped []raft.GroupID, gone func(raft.GroupID) bool) {
	reports := c.reports(ctx, v)
	notices := reports.Notices()
	for _, h := range v.Hosts {
		deleted := map[raft.GroupID]bool{}
		for _, g := range reports[h.ID].Groups {
			if notices.Deleted(g.ID, g.Life) {
				deleted[g.ID], dropped = true, append(dropped, g.ID)
			}
		}
		h.replicas = slices.DeleteFunc(h.replicas, func(r *Replica) bool { return deleted[r.Group] })
	}
	v.merge()
	return dropped, func(id raft.GroupID) bool {
		at := slices.IndexFunc(v.Groups, func(g *HostedGroup) bool { return g.Group == id })
		life := v.Groups[at].life()
		if !notices.Deleted(id, life) {
			notices = c.reports(ctx, v).Notices()
		}
		return notices.Deleted(id, life)
	}
}

// life returns the random ID that distinguishes this group from others bootstrapped under the same name, or 0 if it has
// none.
func (g *HostedGroup) life() uint64 {
	life, _ := strconv.ParseUint(g.Life, 16, 64)
	return life
}
