package raft

import (
	"slices"
	"testing"
	"time"
)

// A new leader finishes the change that its predecessor began. A call that arrives meanwhile must act on the servers that
// the change leaves, which are those that GetConfiguration shows.
func TestSameChangeAfterPredecessorsChange(t *testing.T) {
	type call func(leader api, s Server) IndexFuture
	calls := map[string]call{
		"AddVoter":     func(r api, s Server) IndexFuture { return r.AddVoter(s.ID, s.Address, 0, 0) },
		"AddNonvoter":  func(r api, s Server) IndexFuture { return r.AddNonvoter(s.ID, s.Address, 0, 0) },
		"DemoteVoter":  func(r api, s Server) IndexFuture { return r.DemoteVoter(s.ID, 0, 0) },
		"RemoveServer": func(r api, s Server) IndexFuture { return r.RemoveServer(s.ID, 0, 0) },
	}
	for _, names := range [][2]string{
		{"DemoteVoter", "AddVoter"}, {"RemoveServer", "AddVoter"},
		{"RemoveServer", "AddNonvoter"}, {"RemoveServer", "DemoteVoter"},
	} {
		t.Run(names[0]+","+names[1], func(t *testing.T) {
			compare(t, func(g *testGroup) {
				g.prepare = func(m *testMember) {
					m.delay, m.config.ShutdownOnRemove = 50*time.Millisecond, false
					if len(g.members) == 4 {
						m.setTimeouts(time.Hour) // the server that is changed must not become the leader
					}
				}
				old := g.found(5)
				others, changed := g.members[1:4], g.members[4].Server
				await := func(fits func(*testMember) bool) *testMember {
					for range 10_000 {
						if i := slices.IndexFunc(others, fits); i >= 0 {
							return others[i]
						}
						time.Sleep(2 * time.Millisecond)
					}
					g.Fatal("no member has reached the expected state")
					return nil
				}
				calls[names[0]](old, changed)
				await(func(m *testMember) bool {
					return !slices.Contains(m.GetConfiguration().Configuration().Servers, changed)
				})
				g.isolate(old)
				leader := await(func(m *testMember) bool { return m.State() == Leader })
				g.see(calls[names[1]](leader, changed).Error())
				g.see(leader.GetConfiguration().Configuration().Servers)
			})
		})
	}
}
