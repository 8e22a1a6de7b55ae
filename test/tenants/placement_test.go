package tenants

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const replicas = 3

// replica is what a Host says about one of its groups. The directory is not asked.
type replica struct {
	adminjson.GroupRow
	on *process
}

func nameOf(g raft.GroupID) string {
	name, _, _ := strings.Cut(string(g), ".")
	return name
}

// survey returns the replicas on all processes, by tenant.
func (s *site) survey() (map[string][]replica, error) {
	all := map[string][]replica{}
	for _, p := range s.running() {
		page, err := ask[adminjson.GroupList](s, p, "GET", "/raft/groups")
		if err != nil {
			return nil, err
		}
		for _, row := range page.Groups {
			all[nameOf(row.Group)] = append(all[nameOf(row.Group)], replica{row, p})
		}
	}
	return all, nil
}

func (s *site) checkPlacement() error {
	all, err := s.survey()
	if err != nil {
		return err
	}
	return s.checkLasting(all)
}

// checkLasting returns an error unless each lasting tenant has three healthy voters, in as many
// zones as there are, and every process has some of them.
func (s *site) checkLasting(all map[string][]replica) error {
	available, idle := map[string]bool{}, map[raft.PeerID]bool{}
	for _, p := range s.running() {
		available[p.zone], idle[p.id] = true, true
	}
	for _, name := range lasting {
		var holders []raft.PeerID
		zones := map[string]bool{}
		for _, r := range all[name] {
			holders, zones[r.on.zone] = append(holders, r.on.id), true
			delete(idle, r.on.id)
		}
		if len(holders) != replicas || len(zones) != len(available) {
			return fmt.Errorf("%s has replicas on %v, in %d zones", name, holders, len(zones))
		}
		for _, r := range all[name] {
			if r.State != "ok" || r.Group != all[name][0].Group || len(r.Learners) > 0 ||
				!slices.Equal(slices.Sorted(slices.Values(r.Voters)), holders) {
				return fmt.Errorf("%s has replicas on %v, and %s reports %+v", name, holders, r.on.id,
					r.GroupRow)
			}
		}
	}
	if len(idle) > 0 {
		return fmt.Errorf("%v have no replica of a lasting tenant", slices.Collect(maps.Keys(idle)))
	}
	return nil
}

func (s *site) checkEnd() error {
	all, err := s.survey()
	if err != nil {
		return err
	}
	for name, found := range all {
		if !slices.Contains(lasting, name) {
			return fmt.Errorf("%s keeps the deleted group %s", found[0].on.id, found[0].Group)
		}
	}
	return s.checkLasting(all)
}

// stopAndCheckDisks shuts all processes down gracefully, and looks at what they have stored. A move
// may have begun since the last survey, so a tenant may have a replica too many.
func (s *site) stopAndCheckDisks() {
	for _, p := range s.running() {
		p.Stop()
	}
	zones := map[string]map[string]bool{}
	for _, name := range lasting {
		zones[name] = map[string]bool{}
	}
	for _, p := range s.running() {
		// Before the directory is opened, which would clean it up.
		found, err := os.ReadDir(filepath.Join(p.dir, "groups"))
		require.True(s.t, err == nil || errors.Is(err, os.ErrNotExist), err)
		folders := map[string]bool{} // as docs/internals/FORMAT.md names them
		for _, g := range s.stored(p) {
			require.Contains(s.t, lasting, nameOf(g), "the disk of %s has a deleted group", p.id)
			sum := sha256.Sum256([]byte(g))
			folders[fmt.Sprintf("%x", sum[:16])], zones[nameOf(g)][p.zone] = true, true
		}
		for _, folder := range found {
			require.Contains(s.t, folders, folder.Name(), "%s has files of another group", p.id)
		}
	}
	for name, used := range zones {
		require.Len(s.t, used, replicas, "the zones whose disks have %s", name)
	}
}

// stored returns the groups in the directory of a process that has stopped.
func (s *site) stored(p *process) []raft.GroupID {
	link := transport.NewNetwork(1).Transport("reader:1")
	defer link.Close()
	host, err := node.NewHost(node.HostOptions{ID: p.id, Cluster: clusterName, Dir: p.dir,
		Transport: link, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(s.t, err)
	groups := slices.Collect(host.Stored())
	require.NoError(s.t, host.Stop(context.Background()))
	return groups
}
