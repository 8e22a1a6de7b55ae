package explore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// script is a series of moves, each as [move.String] names it.
type script []string

func parseScript(text string) (s script) {
	for sentence := range strings.SplitSeq(text, ";") {
		sentence = strings.TrimSpace(sentence)
		if sentence != "" {
			s = append(s, sentence)
		}
	}
	return s
}

func (s script) String() string { return strings.Join(s, "; ") }

// follow plays a script without shortcuts, and regardless of the world's bounds. It calls after
// with each position, and stops at a fault.
func (e *explorer) follow(p position, s script, after func(string, *position)) (position, error) {
	e.states.exact = true
	defer func() { e.states.exact = false }()
	for _, sentence := range s {
		if p.fault != "" {
			break
		}
		next, possible := e.named(&p, sentence)
		if !possible {
			return p, fmt.Errorf("%q is not possible here:\n%s", sentence, connect(p.states[:e.members]))
		}
		p = next
		after(sentence, &p)
	}
	return p, nil
}

// named returns the position after the move with that name, or at a fault on the way.
func (e *explorer) named(p *position, sentence string) (found position, possible bool) {
	uncut, _, _ := strings.Cut(sentence, " (")
	for _, step := range allSteps {
		e.eachMove(p, step, func(m move) {
			if m.String() != uncut {
				return
			}
			e.play(p, m, func(m move, next *position) {
				if !possible && (m.String() == sentence || next.fault != "") {
					found, possible = *next, true
				}
			})
		})
	}
	return found, possible
}

// confirm follows the path of a finding without shortcuts. It returns the moves, and the fault that
// they lead to; empty: they don't, because two states with the same key have acted differently.
func (e *explorer) confirm(p position, f *finding) (moves script, fault string) {
	e.states.exact = true
	defer func() { e.states.exact = false }()
	for _, want := range f.path {
		from, found := p, false
		e.successors(&from, func(m move, next *position) {
			if !found && next.situation == want.situation && next.spent == want.spent {
				p, found, moves = *next, true, append(moves, m.String())
			}
		})
		if !found {
			return moves, ""
		}
	}
	return moves, e.check(&p)
}

func TestEveryMoveIsReplayedByItsName(t *testing.T) {
	w := &world{members: 3, prefix: founded + "a takes a command", terms: 2,
		steps: times{arriveLate: 1, restart: 1}}
	e := newExplorer(w)
	p, err := e.begin()
	require.NoError(t, err)
	e.states.exact = true

	for _, kind := range []string{"is late", "the late message"} {
		from, names := p, map[string]bool{}
		e.successors(&from, func(m move, next *position) {
			require.False(t, names[m.String()], "two moves are called %q", m)
			names[m.String()] = true
			replayed, possible := e.named(&from, m.String())
			require.True(t, possible, "%v", m)
			require.Equal(t, next.situation, replayed.situation, "%v", m)
			if strings.Contains(m.String(), kind) {
				p = *next
			}
		})
		require.NotEqual(t, from.situation, p.situation, "no move has %q", kind)
	}
}
