package autopilot_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestNewGroupStartsAtAnAddressThatAnotherHasUsed(t *testing.T) {
	slow.Test(t)
	for name, useSeeds := range map[string]func(production, staging *site){
		"lists": func(_, staging *site) { staging.Seeds = []string{"m2:1", "x4:1", "x5:1"} },
		"names": func(production, staging *site) {
			production.useName("012") // which goes on listing the dead machine
			staging.useName("345")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(production *site) {
				production.DeadAfter = time.Minute
				staging := production.neighbor()
				staging.moved['3'] = production.addr('2')
				useSeeds(production, staging)
				production.start("012")
				production.await("012", "")
				production.stop("2")
				time.Sleep(5 * time.Second)

				staging.start("345")
				staging.await("345", "")
				staging.write('4')
				require.Equal(production, "012", production.members('0'))
			})
		})
	}
}

// Two deployments of one manifest have the same ids. So the old leader sends its log to the new
// machine, whatever the autopilots say to each other.
func TestNewMachineHasTheIDAndTheAddressOfADeadOne(t *testing.T) {
	slow.Test(t)
	for name, turns := range map[string][]string{"a founder": {"012"}, "a latecomer": {"013", "2"}} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(production *site) {
				production.DeadAfter = 0
				staging := production.neighbor()
				staging.moved['2'] = production.addr('2')
				staging.useName(turns[0])
				production.start("012")
				life := production.await("012", "").Node().Status().Configuration.Life
				production.stop("2")

				for _, ids := range turns {
					staging.start(ids)
				}
				time.Sleep(20 * time.Second)
				staging.write('2')
				s := staging.pilots[2].Node().Status()
				require.NotEqual(staging, life, s.Configuration.Life)
				require.Equal(staging, "012", ids(s.Configuration.Voters))
			})
		})
	}
}

func TestMemberImportedFromBackupDoesNotJoinLiveGroup(t *testing.T) {
	slow.Test(t)
	for name, id := range map[string]rune{"a new id": '7', "the id of a member that is down": '2'} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(live *site) {
				live.DeadAfter = 0
				live.start("012")
				live.write('0')
				var backup bytes.Buffer
				_, err := live.await("012", "").Node().Backup(live.Context(), &backup)
				require.NoError(live, err)
				live.stop("2")
				time.Sleep(10 * time.Second)
				before := live.pilots[0].Node().Status().Configuration

				trial := live.neighbor()
				o := trial.member(id)
				o.Peers = []raft.Peer{{ID: o.ID, Addr: trial.addr(id)}}
				_, err = node.Import(o, &backup)
				require.NoError(live, err)
				for range 2 { // a restart forgets what is committed
					trial.start(string(id))
					time.Sleep(10 * time.Second)
					trial.write(id)
					trial.stop(string(id))
				}
				require.Equal(live, before, live.pilots[0].Node().Status().Configuration)
			})
		})
	}
}

// A group that tries a backup with the settings of the live group announces itself to the same seeds.
func TestEmptySeedDoesNotJoinGroupThatTriesABackup(t *testing.T) {
	slow.Test(t)
	t.Run("with its own seed", func(t *testing.T) { tryBackupBesideEmptySeed(t, "x7:1") })
	t.Run("with the real seeds", func(t *testing.T) { tryBackupBesideEmptySeed(t, "m0:1", "m1:1", "m2:1") })
}

// tryBackupBesideEmptySeed gives the seeds to the group that tries the backup.
func tryBackupBesideEmptySeed(t *testing.T, seeds ...string) {
	inSite(t, func(live *site) {
		live.DeadAfter = 0
		live.start("012")
		live.write('0')
		var backup bytes.Buffer
		_, err := live.await("012", "").Node().Backup(live.Context(), &backup)
		require.NoError(live, err)

		trial := live.neighbor()
		trial.Seeds = seeds
		o := trial.member('7')
		o.Peers = []raft.Peer{{ID: o.ID, Addr: trial.addr('7')}}
		_, err = node.Import(o, &backup)
		require.NoError(live, err)
		trial.start("7")
		trial.write('7')
		time.Sleep(5 * time.Second)
		trial.stop("7") // after a restart, the log alone no longer shows the import
		trial.start("7")

		live.stop("12")
		live.wipe("0")
		err = live.try("0")
		time.Sleep(5 * time.Second)
		require.Equal(live, "7", trial.members('7'))
		require.ErrorContains(live, err, "no group was found")

		live.start("120")
		live.await("012", "")
	})
}

// A real group that was imported beside the seeds looks like one that tries a backup. The emptied seeds must not bootstrap
// another group, and must join this one once the operator has followed their advice.
func TestEmptiedSeedsJoinGroupOfOne(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		id        rune
		stale     string
		bootstrap node.BootstrapMode
	}{
		"one seed was stale":            {'7', "0", node.BootstrapNever},
		"the old group was running":     {'7', "012", node.BootstrapNever},
		"the seeds may bootstrap":       {'7', "0", node.BootstrapIfEmpty},
		"the imported member is a seed": {'2', "0", node.BootstrapDefault},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.start("012")
				s.write('0')
				var backup bytes.Buffer
				_, err := s.await("012", "").Node().Backup(s.Context(), &backup)
				require.NoError(s, err)
				time.Sleep(5 * time.Second) // the seeds store their group's random ID
				s.wipe(strings.Trim("012", c.stale))

				s.template.Bootstrap = c.bootstrap
				o := s.member(c.id)
				o.Peers = []raft.Peer{{ID: o.ID, Addr: s.addr(c.id)}}
				_, err = node.Import(o, &backup)
				require.NoError(s, err)
				s.start(string(c.id))
				s.write(c.id)
				time.Sleep(5 * time.Second)

				s.wipe(c.stale)
				if !slices.Contains(s.Seeds, s.addr(c.id)) {
					// The machines 3, 4 and 5 are no seeds, so they don't hear of the group, and propose to bootstrap one.
					require.ErrorContains(s, s.try("012345"), "the group at m7:1 has never had a seed as a member")
					require.Equal(s, [6]*autopilot.Pilot{}, [6]*autopilot.Pilot(s.pilots[:6]))
					s.Seeds = append(s.Seeds, "m7:1")
				}
				s.start(strings.Trim("012", string(c.id)))
				require.Eventually(s, func() bool { return strings.HasPrefix(s.members(c.id), "012") }, time.Minute, time.Second)
			})
		})
	}
}

// Once a seed has been a member of an imported group, that group is the real one, even after it has removed that seed.
func TestImportedGroupFindsItsOnlySeedAgain(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Seeds, s.Expect = s.Seeds[:1], 1
		s.start("0")
		s.write('0')
		var backup bytes.Buffer
		_, err := s.pilots[0].Node().Backup(s.Context(), &backup)
		require.NoError(s, err)
		s.wipe("0")
		for _, id := range "123" {
			o := s.member(id)
			o.Peers = []raft.Peer{{ID: "1", Addr: "m1:1"}, {ID: "2", Addr: "m2:1"}, {ID: "3", Addr: "m3:1"}}
			_, err = node.Import(o, bytes.NewReader(backup.Bytes()))
			require.NoError(s, err)
		}
		s.start("123")
		s.await("123", "")
		require.ErrorContains(s, s.try("0"), "add that address to this machine's seeds")
		s.Seeds = []string{"m0:1", "m1:1"}
		s.start("0")
		s.await("012", "3")

		s.Seeds = s.Seeds[:1]
		s.wipe("0")
		s.await("123", "")
		for _, leader := range []raft.PeerID{"1", "2", "3"} {
			_, err = s.await("123", "").Node().TransferLeadership(s.Context(), leader)
			require.NoError(s, err)
			s.start("0") // which could bootstrap a group alone
			s.await("012", "3")
			s.wipe("0")
		}
	})
}
