package report

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

func TestDescribeData(t *testing.T) {
	const early, late = `"2027-01-01T10:00:00.5Z"`, `"2027-01-04T10:00:00Z"`
	for _, c := range []struct{ answer, want string }{
		{`{}`, ""},
		{`{"store":{"bytes":2048}}`, "2 KiB on disk"},
		{`{"store":{"bytes":3145728,"cache_hits":9,"cache_misses":1}}`, "3.0 MiB on disk, 90% cache hits"},
		{`{"earliest_entry":` + early + `}`, "can continue any backup since 2027-01-01T10:00:01Z"},
		{`{"earliest_entry":` + early + `,"earliest_state":` + early + `}`, "can go back to 2027-01-01T10:00:01Z"},
		{`{"earliest_entry":` + early + `,"earliest_state":` + late + `}`,
			"can go back to 2027-01-04T10:00:01Z; can continue any backup since 2027-01-01T10:00:01Z"},
	} {
		var s remote.Status
		require.NoError(t, json.Unmarshal([]byte(c.answer), &s))
		require.Equal(t, c.want, describeData(&s))
	}
}

func TestMembersShowsWhoReachesBackToTheLastBackup(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	// member takes days of the month, or 0 for a time that is not reported.
	member := func(id raft.PeerID, backup, state, entry int) *remote.Status {
		s := &remote.Status{}
		s.ID = id
		for field, n := range map[*time.Time]int{&s.LastBackup: backup, &s.EarliestState: state, &s.EarliestEntry: entry} {
			if n > 0 {
				*field = day(n)
			}
		}
		return s
	}
	const prefix = "last scheduled backup: 2027-01-05T00:00:00Z; members above that reach back to it: "
	for name, c := range map[string]struct {
		members []*remote.Status
		want    []string
	}{
		"no backup":             {[]*remote.Status{member("n1", 0, 9, 2)}, nil},
		"no reach":              {[]*remote.Status{member("n1", 5, 0, 0)}, nil},
		"the archive is short":  {[]*remote.Status{member("n1", 5, 9, 6), member("n2", 5, 9, 7)}, []string{prefix + "none"}},
		"n2 has joined since":   {[]*remote.Status{member("n1", 5, 9, 2), member("n2", 0, 7, 8)}, []string{prefix + "n1"}},
		"n1 has missed reports": {[]*remote.Status{member("n1", 1, 9, 2), member("n2", 5, 9, 3)}, []string{prefix + "n1, n2"}},
		"n2 is a witness":       {[]*remote.Status{member("n1", 5, 9, 6), member("n2", 5, 0, 0)}, []string{prefix + "none"}},
		"an older snapshot":     {[]*remote.Status{member("n1", 5, 4, 6)}, []string{prefix + "n1"}},
		"the whole log":         {[]*remote.Status{member("n1", 5, 6, 6)}, []string{prefix + "n1"}},
	} {
		r := groupReport{Answers: c.members, group: &remote.HostedGroup{}}
		r.group.Status = c.members[0]
		var got []string
		for _, line := range r.conclusion() {
			if !strings.HasPrefix(line, "data of ") && !strings.HasPrefix(line, "no problems found") {
				got = append(got, line)
			}
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestMembersWarnsIfNoArchiveReachesTheLastBackup(t *testing.T) {
	backup := time.Unix(1e9, 0)
	short, other := &remote.Status{}, &remote.Status{}
	short.LastBackup, short.ArchiveSince, other.ArchiveSince = backup, backup.Add(time.Hour), backup.Add(time.Millisecond)
	require.Len(t, describeLastBackup([]*remote.Status{short, other}), 1)
	require.Contains(t, describeLastBackup([]*remote.Status{short})[1], "warning: no member")
}

func TestEmptyMemberDoesNotReachBack(t *testing.T) {
	backup := time.Unix(1e9, 0)
	var members []*remote.Status
	for id, last := range []raft.Index{0, 1, 7} {
		s := &remote.Status{}
		s.ID, s.Log.First, s.Log.Last = raft.PeerID(fmt.Sprint("n", id)), 1, last
		s.LastBackup, s.ArchiveSince = backup, time.Unix(1, 0)
		members = append(members, s)
	}
	require.Regexp(t, "reach back to it: n2$", describeLastBackup(members)[0])
}
