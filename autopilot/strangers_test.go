package autopilot_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
	t.Run("with the real seeds", func(t *testing.T) {
		t.Skip("known fault: such a group looks like the real one in TestEmptiedSeedsJoinGroupOfOne")
		tryBackupBesideEmptySeed(t, "m0:1", "m1:1", "m2:1")
	})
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

// A group of one looks like one that tries a backup if a seed still has an old group's data. But it is the real group, so the
// seeds must join it once they are empty, as their error advises, and must not bootstrap another.
func TestEmptiedSeedsJoinGroupOfOne(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		id        rune
		stale     string
		bootstrap node.BootstrapMode
	}{
		"one seed was stale":            {'7', "0", node.BootstrapNever},
		"the old group was running":     {'7', "012", node.BootstrapNever},
		"the seeds may bootstrap":       {'7', "0", node.BootstrapDefault},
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
				s.start(strings.Trim("012", string(c.id)))
				require.Eventually(s, func() bool { return strings.HasPrefix(s.members(c.id), "012") }, time.Minute, time.Second)
			})
		})
	}
}
