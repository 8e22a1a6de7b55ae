package retention

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/snapshot"
)

const (
	gib = int64(1 << 30)
	day = 24 * time.Hour
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// service returns the settings of a member of package service.
func service(age time.Duration, policy snapshot.Policy) Settings {
	return Settings{IsRecoverable: true, ArchivesByDefault: true, Age: age, Snapshot: policy}
}

func TestAdmission(t *testing.T) {
	for _, c := range []struct {
		name     string
		settings Settings
		want     logarchive.Admission
	}{
		{"a service", service(0, snapshot.Policy{}), logarchive.AdmitAll},
		{"an embedded member", Settings{IsRecoverable: true}, logarchive.AdmitNone},
		{"an embedded member that asks", Settings{IsRecoverable: true, Age: day}, logarchive.AdmitAll},
		{"a member that can't be recovered", Settings{Age: day}, logarchive.AdmitNone},
		{"a negative age", service(-1, snapshot.Policy{}), logarchive.AdmitNone},
		{"fewer entries", service(0, snapshot.Policy{TrailingEntries: 1}), logarchive.AdmitNone},
		{"fewer bytes", service(0, snapshot.Policy{TrailingBytes: 1}), logarchive.AdmitNone},
		{"fewer snapshots", service(0, snapshot.Policy{Keep: 1}), logarchive.AdmitNone},
		{"more bytes", service(0, snapshot.Policy{TrailingBytes: gib}), logarchive.AdmitFollowing},
		{"an age overrides the policy", service(day, snapshot.Policy{Keep: 1}), logarchive.AdmitAll},
	} {
		require.Equal(t, c.want, c.settings.Admission(), c.name)
	}
}

func TestHostFollowsItsStrictestMember(t *testing.T) {
	usual := service(0, snapshot.Policy{})
	for _, c := range []struct {
		name    string
		members []Settings
		groups  int
		want    logarchive.Admission
		age     time.Duration
	}{
		{"no group yet", nil, 0, logarchive.AdmitFollowing, 0},
		{"a group has not started", []Settings{{}}, 2, logarchive.AdmitFollowing, 0},
		{"no group wants an archive", []Settings{{}, {}}, 2, logarchive.AdmitNone, 0},
		{"one group wants it", []Settings{usual, {}}, 2, logarchive.AdmitAll, 0},
		{"one group forbids it", []Settings{{Age: -1}, {Age: day}, usual}, 3, logarchive.AdmitNone, -1},
		{"different ages", []Settings{{Age: 2 * day}, {Age: day}, usual}, 3, logarchive.AdmitAll, day},
	} {
		var h HostSettings
		for _, s := range c.members {
			h.Add(s)
		}
		require.Equal(t, c.want, h.Admission(c.groups), c.name)
		require.Equal(t, c.age, h.Age(), c.name)
	}
}

func archiveOf(bytes int64) func() []logarchive.File {
	return func() []logarchive.File { return []logarchive.File{{Bytes: bytes}} }
}

func TestArchiveLimits(t *testing.T) {
	usual := start.Add(-35 * day)
	for _, c := range []struct {
		name             string
		facts            ArchiveFacts
		bytes, extraFree int64
		since            time.Time
	}{
		{"a state in memory", ArchiveFacts{Disk: Disk{StateBytes: gib}}, gib, 3 * gib, usual},
		{"a state on disk", ArchiveFacts{Disk: Disk{StateBytes: gib, HasStore: true}}, 3 * gib, 3 * gib, usual},
		{"a Host's states in memory", ArchiveFacts{InMemoryBytes: gib}, gib, 3 * gib, usual},
		{"an age", ArchiveFacts{Age: 20 * day}, gib, 0, start.Add(-15 * day)},
		{"a negative age", ArchiveFacts{Age: -1}, 0, 0, time.Time{}},
		{"an unknown age", ArchiveFacts{IsAgeUnknown: true}, gib, 0, time.Time{}},
	} {
		want := logarchive.Limits{Now: start, Bytes: c.bytes, MinFree: minFreeBytes + c.extraFree, Since: c.since}
		require.Equal(t, want, new(ArchiveLimiter).Limits(start, c.facts, archiveOf(1)), c.name)
	}
}

func TestArchiveCompetesOnlyWithStatesOnItsDisk(t *testing.T) {
	for _, isShared := range []bool{false, true} {
		facts := ArchiveFacts{Disk: Disk{IsFull: true}, LogHasOwnDisk: !isShared, States: func() []logarchive.State { return nil }}
		limits := new(ArchiveLimiter).Limits(start, facts, archiveOf(0))
		require.Equal(t, isShared, limits.IsFull)
		require.Equal(t, isShared, limits.States != nil)
	}
}

func TestShrinkingStateNeverShrinksTheArchive(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var limiter ArchiveLimiter
		var archived int64
		for range 100 {
			if isRestarted := rng.IntN(10) == 0; isRestarted {
				limiter = ArchiveLimiter{}
			}
			facts := ArchiveFacts{Disk: Disk{HasStore: true, StateBytes: rng.Int64N(10 * gib)}}
			limit := limiter.Limits(start, facts, archiveOf(archived)).Bytes
			require.GreaterOrEqual(t, limit, archived, "seed %d", seed)
			archived = min(archived+rng.Int64N(gib), limit)
		}
	}
}

func TestWarningOfALowDisk(t *testing.T) {
	require.Empty(t, Disk{StateBytes: 2 * gib, Free: 5 * gib}.Warning())
	require.Contains(t, Disk{StateBytes: 2 * gib, Free: 5*gib - 1}.Warning(), "enlarge the disk")
}
