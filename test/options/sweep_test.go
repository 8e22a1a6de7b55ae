package options

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// way says how a group gets its settings.
type way struct {
	name   string
	inHost bool
	// restarts begins with the defaults, and changes the settings in a rolling restart. Another one changes them back.
	restarts bool
	// tunes begins with the defaults, and calls Tune.
	tunes bool
	// grpc uses grpctransport instead of tcptransport for the options of a transport.
	grpc bool
}

var (
	atStart       = way{name: "start"}
	atRestart     = way{name: "restart", restarts: true}
	byTune        = way{name: "tune", tunes: true}
	inHost        = way{name: "host", inHost: true}
	inHostRestart = way{name: "host-restart", inHost: true, restarts: true}
	inHostByTune  = way{name: "host-tune", inHost: true, tunes: true}
	overGRPC      = way{name: "grpc", grpc: true}
)

// takes reports whether the option can be set in this way.
func (w way) takes(s setting) bool {
	part, _, _ := strings.Cut(s.field, ".")
	switch {
	case w.tunes:
		return s.isTunable() && !(w.inHost && isProcessWide(s.field))
	case w.grpc:
		return part == "Wire"
	case w.inHost:
		return part != "Log" && part != "SnapStore" && part != "Witness"
	}
	return part != "Host"
}

// hostsClash reports whether a Host with the settings and one with the defaults must warn of each other, because the
// heartbeats of one are too rare for the other's election timeout.
func (g *group) hostsClash() bool {
	c := g.configOf(&member{hasSettings: true})
	election := cmp.Or(c.ElectionTimeout, time.Second)
	return g.inHost && (cmp.Or(c.HeartbeatInterval, election/10) > time.Second || election < time.Second/10)
}

// check runs the scenario with one value of an option, and judges the result.
func check(t *testing.T, w way, s setting) {
	bubble.Run(t, s.String()+"/"+w.name, func(t *testing.T) {
		isGood := slices.Contains(table[s.field].good, s.value)
		g := newGroup(t, w, fitted(s))
		mustWork := isGood && !(w.restarts && (slices.Contains(permanent, s.field) || g.hostsClash()))

		g.run()

		// A warning about a fitted setting is as good as one about s, because the user has set both.
		named := g.log.naming(g.failure)
		switch {
		case mustWork && named != "":
			t.Errorf("a good value causes: %s", named)
		case g.failure != nil && (mustWork || (named == "" && !g.isRefused)):
			t.Errorf("the group does not work: %v", g.failure)
		// Some options, such as Origin, may have no effect on a member with data.
		case g.failure == nil && !isGood && !w.restarts && named == "":
			t.Error("a bad value is neither refused, nor named in a warning")
		}
		if t.Failed() {
			t.Logf("replay: JRAFT_LONG=1 go -C test test ./options -run 'TestLongEachValue/^%s$/^%s$'\n%s", s, w.name, &g.log)
		}
	})
}

func TestLongEachValue(t *testing.T) {
	if os.Getenv("JRAFT_LONG") == "" {
		t.Skip("a long test: set JRAFT_LONG=1")
	}
	for _, field := range slices.Sorted(maps.Keys(table)) {
		for _, v := range slices.Concat(table[field].good, table[field].bad) {
			for _, w := range []way{atStart, atRestart, byTune, inHost, inHostRestart, inHostByTune, overGRPC} {
				if s := (setting{field, v}); w.takes(s) {
					check(t, w, s)
				}
			}
		}
	}
}

// These cases of TestLongEachValue need a cap, a warning, or pings that suit the peer. They run for every commit.
func TestExtremeValues(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct {
		way
		setting
	}{
		{atStart, setting{"Replication.WindowBytes", most}},
		{inHostRestart, setting{"Replication.WindowBytes", most}},
		{atRestart, setting{"ElectionTimeout", most}},
		{atRestart, setting{"ElectionTimeout", 10 * sec}},
		{inHostRestart, setting{"ElectionTimeout", 10 * sec}},
		{inHostRestart, setting{"HeartbeatInterval", 5 * sec}},
		{atStart, setting{"ElectionTimeout", 500 * ms * ms}},
		{inHost, setting{"SuspicionTimeout", most}},
		{byTune, setting{"HeartbeatInterval", 5000}},
		{inHost, setting{"HeartbeatInterval", 100}},
		{inHostByTune, setting{"Snapshot.Every", 60}},
		{atStart, setting{"VerifyInterval", 60}},
		{atStart, setting{"HangTimeout", 30}},
		{atStart, setting{"FirstIndex", 1 << 62}},
		{atStart, setting{"Origin", 1}},
		{inHost, setting{"Host.SnapshotBytesPerSecond", 100}},
		{atStart, setting{"Wire.MaxMessageBytes", MiB}},
		{overGRPC, setting{"Wire.MaxMessageBytes", table["Wire.MaxMessageBytes"].good[0]}},
	} {
		check(t, c.way, c.setting)
	}
}

// The scenario must reach the install of a snapshot, or it would prove little about the options for that.
func TestEachWayInstallsASnapshot(t *testing.T) {
	slow.Test(t)
	for _, w := range []way{atStart, inHost} {
		bubble.Run(t, w.name, func(t *testing.T) {
			g := newGroup(t, w, nil)

			g.run()

			require.NoError(t, g.failure, &g.log)
			require.True(t, g.hasInstalled)
		})
	}
}
