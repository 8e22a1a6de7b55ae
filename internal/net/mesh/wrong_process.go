package mesh

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// An outdated name can lead to the wrong process: another member, or a member of another deployment with the same
// cluster name. That process answers pings, so the connection would last, and the name would never be looked up again.
//
// So with each ping, the opener of a stream compares the members that it expects with those that the receiver
// introduces. If none of them is there, it replaces the stream after each ping, until it reaches the right process. One
// expected member is enough to keep the stream, because a Host may lack some groups.
//
// Addresses prove nothing, because behind a proxy or NAT the right process advertises another one. The old stream carries
// messages until it is replaced, because a member that has really bootstrapped a second group learns that from them.

// errWrongProcess begins each error that says whom an address has reached.
var errWrongProcess = errors.New("the address has reached")

// reached describes the process that has answered a connection.
type reached struct {
	// process is the random ID of the process's transport. It is empty if no handshake has arrived.
	process    string
	ids        []raft.PeerID
	advertised string
	// socket is the remote address of the connection, or empty if that is unknown.
	socket string
}

func reachedBy(welcome Header) reached {
	return reached{process: processIn(welcome), ids: parseIDs(single(welcome, keyIDs)),
		advertised: single(welcome, keyAddr)}
}

// explain returns an error that names the process. The format continues the sentence.
func (r *reached) explain(format string, args ...any) error {
	who := "a process"
	if len(r.ids) > 0 {
		who = joinIDs(r.ids, " and ")
	}
	var where []string
	if r.socket != "" {
		where = append(where, "at "+r.socket)
	}
	if r.advertised != "" {
		where = append(where, "advertised as "+strconv.Quote(r.advertised[:min(len(r.advertised), maxAddrBytes)]))
	}
	if len(where) > 0 {
		who += " (" + strings.Join(where, ", ") + ")"
	}
	return fmt.Errorf("%w %s%s", errWrongProcess, who, fmt.Sprintf(format, args...))
}

// adviceName ends the errors that blame the address.
const adviceName = "; check where the address leads, and leave the members' data alone"

// A verdict says whether a stream has reached the right process. Of the verdicts on several members, the highest counts.
type verdict int

const (
	// nobodyExpected means that there is nothing to compare.
	nobodyExpected verdict = iota
	// memberAbsent means that the process does not run the member. It may be about to start the member.
	memberAbsent
	// otherMember means that the process runs another member in the expected one's place.
	otherMember
	// otherDeployment means that the process runs the member's ID in another group, while the member runs elsewhere.
	otherDeployment
	// memberDoubted means that the process may run the member, but there is evidence that another process does.
	memberDoubted
	// memberFound means that the process runs the member, as far as anybody can tell.
	memberFound
)

// judge returns the verdict on one expected member. The error is for operators, and is nil unless the member is missing.
func (s *outbound) judge(want remoteMember, answers []introduction) (verdict, error) {
	p, r := s.l.peer, &s.reached
	own, _ := p.t.members.introduce(want.group)
	hasRival := p.expected.hasRival(r.process, want.id, time.Now().Add(-p.t.o.Times.Silence))
	at := slices.IndexFunc(answers, func(m introduction) bool { return m.group == want.group })
	theirs := introduction{group: want.group, id: want.id}
	if at >= 0 {
		theirs = answers[at]
	}
	bothKnowLife := own.life != 0 && theirs.life != 0
	switch {
	case theirs.id == "" && !hasRival && p.expected.isSpeaker(r.process) && !p.stillNeeds(want):
		return nobodyExpected, nil // the right process has deleted a replica that has left its group
	case theirs.id == "":
		return memberAbsent, r.explain(", which does not run %s of group %s; start that member, or check where the "+
			"address leads", want.id, want.group)
	case theirs.id != want.id:
		return otherMember, r.explain(" instead of %s"+adviceName, want.id)
	case !s.peer.allows(want.id):
		return otherMember, r.explain(", whose certificate does not name %s", want.id)
	case bothKnowLife && own.life != theirs.life && hasRival:
		return otherDeployment, r.explain(" of another deployment, while this group's %s runs elsewhere"+adviceName, want.id)
	case bothKnowLife && own.life != theirs.life:
		return otherMember, r.explain(", which is not in this group; check that the address does not lead to another " +
			"deployment before you change any member")
	case at < 0 && hasRival:
		return memberAbsent, r.explain(", while %s runs elsewhere"+adviceName, want.id)
	case at < 0:
		return nobodyExpected, nil // the answer for this group has not arrived yet
	}
	p.expected.noteSpeaker(r.process, want.id)
	if bothKnowLife {
		p.expected.confirm(want)
	}
	if hasRival || (!bothKnowLife && p.t.members.doubts(theirs)) {
		return memberDoubted, nil
	}
	return memberFound, nil
}

// checkProcess compares the expected members with the receiver's latest answer, and reports whether the stream must be
// replaced. It also updates the lane's error for [Transport.PeerError].
func (l *lane) checkProcess(s *outbound) (mustReplace bool) {
	best, answers := nobodyExpected, *s.answers.Load()
	var why error
	for _, want := range s.expected {
		if v, err := s.judge(want, answers); v > best {
			best, why = v, err
		}
	}
	switch best {
	case nobodyExpected, memberFound:
		l.doubtedSince = time.Time{}
	case memberAbsent, memberDoubted:
		// A process that starts causes these verdicts for a moment. So does a restart, until the old process has been
		// silent for Times.Silence.
		if l.doubtedSince.IsZero() {
			l.doubtedSince = time.Now()
		}
		mustReplace = time.Since(l.doubtedSince) >= l.t.o.Times.Silence
	default:
		mustReplace = true
	}
	// Messages would make the other deployment's members report their own sound peers as mismatched.
	l.withholds.Store(best == otherDeployment)
	if mustReplace && why != nil {
		s.avoidWrongProcess()
		l.wrongProcess.Store(&why)
		l.report(why)
	} else {
		l.wrongProcess.Store(nil)
		l.reportConnected()
	}
	return mustReplace
}

// forgetProcess discards the results of checkProcess when the lane has lost its connection.
func (l *lane) forgetProcess() {
	l.doubtedSince = time.Time{}
	l.withholds.Store(false)
	l.wrongProcess.Store(nil)
}

// wrongProcess returns whom the peer's address has reached, if a stream has reached the wrong process.
func (p *peer) wrongProcess() error {
	for _, l := range [...]*lane{p.control, p.bulk} {
		if err := l.wrongProcess.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// The connection for calls has no pings. It is replaced when the process that answers lacks the member's ID, or when
// another process acts as the member, for instance on a stream.

// answerer is the process that has answered the last call on a connection.
type answerer struct {
	process string
	// since is when the process first answered.
	since time.Time
	// lacksID is true if the process runs no member with the ID that the last call was for.
	lacksID bool
}

// noteAnswerer records which process has answered a call to the member id. It returns the call's error, and adds whom the
// address has reached if that process lacks the ID.
func (cc *callConn) noteAnswerer(welcome Header, id raft.PeerID, err error) error {
	r := reachedBy(welcome)
	if r.process == "" {
		return err
	}
	a := answerer{r.process, time.Now(), id != "" && errors.Is(err, transport.ErrNoMember) && !slices.Contains(r.ids, id)}
	if last := cc.answerer.Load(); last != nil && last.process == a.process {
		a.since = last.since
	}
	cc.answerer.Store(&a)
	if a.lacksID && len(r.ids) > 0 {
		return fmt.Errorf("%w; %w", err, r.explain(" instead of %s", id))
	}
	return err
}

// hasWrongProcess reports whether a call to the member id needs a new connection. A connection lasts for at least
// renewPause, so that callers who retry can't cause a flood of handshakes.
func (cc *callConn) hasWrongProcess(p *peer, id raft.PeerID) bool {
	a := cc.answerer.Load()
	return a != nil && time.Since(a.since) >= renewPause && (a.lacksID || p.expected.hasRival(a.process, id, a.since))
}
