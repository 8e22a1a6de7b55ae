package protections

import (
	"math"
	"math/rand/v2"
	"time"
)

const us, ms, second = time.Microsecond, time.Millisecond, time.Second

// dice is a source of random choices. Each part of a workload has its own, so that a change to one part leaves the
// other parts of every seed as they were.
type dice struct{ *rand.Rand }

const (
	forDeployment = iota
	forTraffic
	forArrivals
	forBurst
	forImport
	forJob
	forStall
	forClient
	forSlowness
	forOverload
	forStop
	forLookups
	forCancels
	// Each member and each caller adds its number to one of these.
	forLosses, forCallers = 100, 200
)

func newDice(seed, part uint64) dice {
	// PCG's first outputs are alike for neighboring seeds.
	return dice{rand.New(rand.NewPCG(seed*0x9e3779b97f4a7c15, (part+1)*0xbf58476d1ce4e5b9))}
}

func (d dice) chance(p float64) bool { return d.Float64() < p }

func (d dice) between(low, high float64) float64 { return low + d.Float64()*(high-low) }

// scale draws a number whose logarithm is uniform, so that each order of magnitude is equally likely.
func (d dice) scale(low, high float64) float64 { return low * math.Pow(high/low, d.Float64()) }

// duration is like scale. It rounds to make descriptions readable.
func (d dice) duration(low, high time.Duration) time.Duration {
	return rounded(time.Duration(d.scale(float64(low), float64(high))))
}

// gap draws the time between two events that happen at random, with the given mean.
func (d dice) gap(mean time.Duration) time.Duration { return times(mean, d.ExpFloat64()) }

func oneOf[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func times(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

// rounded keeps three significant digits.
func rounded(d time.Duration) time.Duration {
	unit := time.Duration(1)
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit)
}
