package roster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// The tests that need a group are in package core.

const election = time.Second

func newRoster() *Roster {
	r := new(Roster)
	r.Retime(election, election/10, 2*election, 10*election, 60*election)
	return r
}

func (r *Roster) at(now time.Duration) *View { return r.In(nil, nil, nil, Facts{Now: now}) }

func TestRefusalsAreAllCountedButFewAreKept(t *testing.T) {
	v := newRoster().at(0)
	for i := range 4 * maxRefused {
		v.DropMessage(raft.PeerID(fmt.Sprint(i/2)), "a reason")
	}
	require.EqualValues(t, 4*maxRefused, v.refusals)
	require.Len(t, v.refused, maxRefused)
	require.Equal(t, Refused{"1", "a reason"}, v.refused[1], "a repeated refusal is kept once")
}

func TestOutsidersEndOneTermInEachPause(t *testing.T) {
	r := newRoster()
	require.True(t, r.at(0).MayEndTerm())
	require.False(t, r.at(OutsiderPause*election-1).MayEndTerm())
	require.True(t, r.at(OutsiderPause*election).MayEndTerm())
}

func TestInquiryTimesOutOnlyWhileItAsks(t *testing.T) {
	r, q := newRoster(), inquiry{}
	q.noteQuestion(time.Hour, &r.times)
	q.noteQuestion(2*time.Hour, &r.times)
	require.False(t, q.hasTimedOut(&r.times), "a member that had stopped asking may have missed the answers")

	q.noteQuestion(2*time.Hour+election, &r.times)
	q.noteQuestion(2*time.Hour+2*election, &r.times)
	require.True(t, q.hasTimedOut(&r.times))
}

func TestHearingALeaderKeepsTheRateLimitOfQuestions(t *testing.T) {
	r := newRoster()
	r.peerCheck.noteQuestion(time.Hour, &r.times)
	r.HeardLeader()
	require.False(t, r.peerCheck.isOpen)
	require.False(t, r.peerCheck.mayRepeat(time.Hour+1, election))
}
