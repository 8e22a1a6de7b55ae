package client_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// listing plays a member that lists the given hosts, whether or not it was asked.
func listing(hosts ...string) http.HandlerFunc {
	return answer(200, "done", "Raft-Members", "http://"+strings.Join(hosts, ",http://"))
}

// use sends a read and a write each second, which must succeed.
func (n *network) use(seconds int) {
	for range seconds {
		time.Sleep(time.Second)
		n.succeed("GET", "http://n1/")
		n.succeed("POST", "/")
	}
	synctest.Wait()
}

func TestTheClientOutlivesTheReplacementOfAllMembers(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onNetwork(t, func(t *testing.T, n *network) {
				n.transport.LearnMembers = true
				chance, hosts := rand.New(rand.NewPCG(seed, 0)), []string{"n1", "n2", "n3"}
				for i, place := range append(chance.Perm(3), chance.Perm(3)...) {
					n.set([]http.HandlerFunc{die, hang, unchanged}[chance.IntN(3)], hosts[place])
					n.use(chance.IntN(3))
					hosts[place] = fmt.Sprint("n", 4+i)
					n.set(listing(hosts...), hosts...)
					n.use(1 + chance.IntN(3))
				}
				n.use(6)
				require.Equal(t, map[string]int{"n7": 2, "n8": 2, "n9": 2}, n.spread("GET"))
			})
		})
	}
}

func TestALearnedMemberIsUsedOnlyWhileItIsListedAndReady(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		used := func() []string {
			n.use(12)
			return slices.Sorted(maps.Keys(n.spread("GET")))
		}
		given := []string{"n1", "n2", "n3"}
		n.set(listing("n4", "n5"), given...)
		n.set(hang, "n5")
		require.Equal(t, given, used(), "without LearnMembers")

		n.transport.LearnMembers = true
		begun := time.Now()
		require.Equal(t, []string{"n1", "n2", "n3", "n4"}, used())
		require.Equal(t, 12*time.Second, time.Since(begun), "no request has waited for n5")

		n.set(listing("n1"), given...)
		require.Equal(t, given, used())
	})
}

func TestMembersThatAreAllBehindShareTheRequests(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(hang, "n3")
		n.use(3)
		n.set(answer(200, "done", "Raft-Behind", "true"), "n1", "n2")
		begun := time.Now()
		n.use(90)
		require.Equal(t, 90*time.Second, time.Since(begun), "no request has waited for n3")
		require.Len(t, n.spread("GET"), 2)
	})
}

// Members fail, fall behind, recover and are replaced. Every request succeeds, and once the client has had time to notice,
// the reads go to exactly the sound members.
func TestChoiceOfMembersUnderFaults(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			onNetwork(t, func(t *testing.T, n *network) {
				n.transport.LearnMembers = true
				chance, hosts := rand.New(rand.NewPCG(seed, 0)), []string{"n1", "n2", "n3"}
				faults := []http.HandlerFunc{die, hang, unchanged, answer(200, "done", "Raft-Behind", "true")}
				for step := range 6 {
					chance.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
					if chance.IntN(2) == 0 {
						n.set(faults[chance.IntN(len(faults))], hosts[1])
						hosts[1] = fmt.Sprint("n", 4+step)
					}
					sound := hosts[:2+chance.IntN(2)]
					n.set(listing(hosts...), sound...)
					n.set(faults[chance.IntN(len(faults))], hosts[len(sound):]...)
					n.use(30)
					require.ElementsMatch(t, sound, slices.Collect(maps.Keys(n.spread("GET"))),
						"step %d; replay: go test ./client -run '%s$'", step, t.Name())
				}
			})
		})
	}
}
