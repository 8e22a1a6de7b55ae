package main

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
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
		var s status
		require.NoError(t, json.Unmarshal([]byte(c.answer), &s))
		require.Equal(t, c.want, s.describeData())
	}
}

func TestStatusIsAnotherNameForMembers(t *testing.T) {
	require.Equal(t, ctl(t, 0, "members", "--help"), ctl(t, 0, "status", "--help"))
}
