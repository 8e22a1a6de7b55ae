package client_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// read sends reads one after the other, and returns how many each member has got.
func (p *paced) read(requests int) map[string]int {
	return p.send("GET", 1, requests, 20*ms, quickWork)
}

// failing makes one member answer a status after the given time. The others succeed in 30 ms.
func failing(member string, status int, takes time.Duration) func(string) (int, time.Duration) {
	return func(host string) (int, time.Duration) {
		if host == member {
			return status, takes
		}
		return 200, 30 * ms
	}
}

func TestTheClientLeavesAMemberThatFailsAndReturns(t *testing.T) {
	for _, status := range []int{302, 401, 404, 409, 429, 500} {
		for _, takes := range []time.Duration{ms, 400 * ms} {
			synctest.Test(t, func(t *testing.T) {
				p := newPaced(t, 3)
				p.answer = failing("n3", status, takes)
				require.Less(t, p.read(300)["n3"], 30, "%d in %v", status, takes)

				p.answer = failing("", 0, 0)
				p.read(250)
				require.Equal(t, 10, p.read(30)["n3"], "%d in %v", status, takes)
			})
		}
	}
}

func TestTheClientLeavesASlowMemberIfAllRightlyRefuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 3)
		p.answer = func(string) (int, time.Duration) { return 404, ms }
		p.delays["n3"] = 400 * ms
		require.Less(t, p.read(300)["n3"], 30)

		p.delays["n3"] = 0
		p.read(550)
		require.Equal(t, 10, p.read(30)["n3"])
	})
}

func TestChoiceOfMembersUnderManyMisses(t *testing.T) {
	slow.Test(t)
	for _, oneIn := range []int{2, 10, 20, 50, 200} {
		synctest.Test(t, func(t *testing.T) {
			p, chance := newPaced(t, 3), rand.New(rand.NewPCG(1, 2))
			p.answer = func(string) (int, time.Duration) {
				if chance.IntN(oneIn) == 0 {
					return 200, 2 * ms
				}
				return 404, 2 * ms
			}
			p.delays["n3"] = 400 * ms
			require.Less(t, p.read(1500)["n3"], 150, "one read in %d finds its record", oneIn)
		})
	}
}

// One read in 12 finds its record, but by chance the first six of those reads all go to the slow member.
func TestChoiceOfMembersUnderUnluckyMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 2)
		p.delays["n2"] = 400 * ms
		p.answer = func(host string) (int, time.Duration) {
			if n := p.got[host]; n%12 == 0 && (host == "n2" || n > 72) {
				return 200, ms
			}
			return 404, ms
		}
		require.Less(t, p.read(600)["n2"], 150)
	})
}

// The first member has lost its records, but only one read in 20 would have found one.
func TestChoiceOfMembersUnderRareWrongMisses(t *testing.T) {
	for _, delay := range []time.Duration{0, 400 * ms} {
		synctest.Test(t, func(t *testing.T) {
			p := newPaced(t, 2)
			p.delays["n2"] = delay
			p.answer = func(host string) (int, time.Duration) {
				if p.got[host]%20 == 1 && host == "n2" {
					return 200, ms
				}
				return 404, ms
			}
			p.read(500)
			require.Less(t, p.read(500)["n1"], 50, "the sound member takes %v", delay)
		})
	}
}

func TestRefusedWritesConfirmThatAMemberFindsNoRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 2)
		p.answer = failing("n1", 404, ms)
		p.send("POST", 1, 8, 0, quickWork)
		p.answer = func(host string) (int, time.Duration) {
			if host == "n2" && p.got[host]%20 == 1 {
				return 200, ms
			}
			return 404, ms
		}
		p.read(200)
		require.Zero(t, p.send("POST", 1, 4, 0, quickWork)["n1"])
	})
}

// The last member fails some reads at once, which does not stand out from the misses. The others search for 30 ms.
func TestChoiceOfMembersUnderFailuresThatSkipTheWork(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		p, chance := newPaced(t, 3), rand.New(rand.NewPCG(1, 2))
		p.answer = func(host string) (int, time.Duration) {
			switch {
			case host == "n3" && chance.IntN(100) < 30:
				return 404, ms
			case chance.IntN(100) < 80:
				return 404, 30 * ms
			}
			return 200, 30 * ms
		}
		require.Less(t, p.read(3000)["n3"], 1100)
	})
}

func TestMissesHideNoMemberThatRefusesEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 3)
		p.answer = func(host string) (int, time.Duration) {
			if host == "n3" {
				return 403, ms
			}
			return 404, ms
		}
		p.delays["n1"] = 400 * ms
		require.Less(t, p.read(900)["n3"], 330, "it must not get the turns of the slow member")
	})
}

func TestWritesReturnToASlowMemberIfTheQuickOneRefusesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 2)
		p.answer, p.delays["n1"] = func(string) (int, time.Duration) { return 404, ms }, 400*ms
		p.read(100)
		p.answer = failing("n2", 404, ms)
		require.Zero(t, p.send("POST", 1, 4, 0, quickWork)["n1"])
		require.Equal(t, 5, p.send("POST", 1, 10, 0, quickWork)["n1"])
	})
}

// The quick member refuses every write, and the slow member only every third.
func TestChoiceOfMembersUnderWrongRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, atSlow := newPaced(t, 2), 0
		p.delays["n1"] = 100 * ms
		p.read(200)
		p.answer = func(host string) (int, time.Duration) {
			if host == "n2" {
				return 403, ms
			}
			atSlow++
			return []int{412, 200, 200}[atSlow%3], ms
		}
		require.Equal(t, 10, p.send("POST", 1, 24, 0, quickWork)["n1"])
	})
}

// The application refuses that share of the writes on every member, as it does with conditional puts.
func TestChoiceOfMembersUnderRightRefusals(t *testing.T) {
	for _, percent := range []int{50, 70, 90, 100} {
		synctest.Test(t, func(t *testing.T) {
			p, chance := newPaced(t, 3), rand.New(rand.NewPCG(uint64(percent), 0))
			p.delays["n3"] = 400 * ms
			p.read(100)
			toSlow := 0
			for range 100 {
				p.answer = nil
				p.send("GET", 1, 10, 20*ms, quickWork)
				p.answer = func(string) (int, time.Duration) {
					if chance.IntN(100) < percent {
						return 412, ms
					}
					return 200, ms
				}
				toSlow += p.send("PUT", 1, 10, 20*ms, quickWork)["n3"]
			}
			require.LessOrEqual(t, toSlow, 30, "of 1,000 writes, if %d percent are refused", percent)
		})
	}
}

func TestAQuickFaultDoesNotBringASlowMemberBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPaced(t, 3)
		p.delays["n3"] = 400 * ms
		p.read(100)
		p.delays["n3"], p.answer = 0, failing("n3", 500, ms)
		require.Less(t, p.read(300)["n3"], 6)
	})
}

func TestFarMembersReturnAtOnceWhenTheNearOneFails(t *testing.T) {
	for _, status := range []int{404, 500} {
		synctest.Test(t, func(t *testing.T) {
			p := newPaced(t, 3)
			p.delays["n1"], p.delays["n2"] = 100*ms, 100*ms
			p.read(200)
			require.Greater(t, p.read(30)["n3"], 25)

			p.answer = failing("n3", status, ms)
			require.LessOrEqual(t, p.read(30)["n3"], 13)
		})
	}
}

// Some records are missing on all members. The last member also fails some or all reads at once, and the first may be
// slow. The failing member must not get more than its share, and a slow member is left unless that would add failures.
func TestChoiceOfMembersUnderFailures(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				chance := rand.New(rand.NewPCG(seed, 0))
				pick := func(values ...int) int { return values[chance.IntN(len(values))] }
				members, missing, failing, status := pick(3, 5), pick(0, 0, 20, 80), pick(0, 30, 100), pick(401, 404, 500)
				lookup, delay := time.Duration(pick(1, 30))*ms, time.Duration(pick(0, 400))*ms
				if status != 500 && failing == 30 && missing > 0 {
					// Such failures don't stand out from the right answers, so a slow member's turns go to all others.
					delay = 0
				}
				p, requests := newPaced(t, members), 900
				first, last := p.hosts[0], p.hosts[members-1]
				p.delays[first] = delay
				p.answer = func(host string) (int, time.Duration) {
					switch {
					case host == last && chance.IntN(100) < failing:
						return status, ms
					case chance.IntN(100) < missing:
						return 404, lookup
					}
					return 200, 30 * ms
				}
				p.read(requests)
				got, share := p.read(requests), requests/members
				replay := fmt.Sprintf("%v with %d%% missing, and %d%% of %d; replay: go test ./client -run '%s$'", got, missing, failing, status, t.Name())
				if failing > 0 {
					require.Less(t, got[last], share*11/10, replay)
				}
				if delay > 0 && failing != 30 {
					require.Less(t, got[first], share/2, replay)
				}
				for _, host := range p.hosts[1 : members-1] {
					require.Greater(t, got[host], share*3/4, replay)
				}
			})
		})
	}
}
