package speed

import "time"

// ProcessorUse has the running totals of a process. It is zero if they are unknown.
type ProcessorUse struct {
	// Time is the processor time that the process has used, and Cores is the number of cores that it may use.
	Time  time.Duration
	Cores int
	// Waits is the size of a sample of goroutines that were ready to run, and Waited is how long they have waited for a core.
	Waits  uint64
	Waited time.Duration
}

const (
	// A process that uses fullShare of its cores has none to spare. One that gets less than starvedShare is starved.
	fullShare    = 0.75
	starvedShare = 0.125
	// waitsPerTrip is how many mean waits for a core explain a round trip, which passes through several goroutines.
	waitsPerTrip = 16
)

// capacity has moving averages of the cores that a healthy process has used, and of the load that it has served.
type capacity struct{ cores, load float64 }

// saturated adds a measurement, and reports whether the process's own work explains a long round trip. That is so if the work queues
// up for the cores, while the process gets and does about as much as before. Behind slow links, nothing queues up for the cores. A
// process that is starved uses less of them, and one whose cores have become slower gets less done.
//
// The process must keep 1/quickFactor of its former processor time, and 1/slowFactor of its former load. Work that costs the group
// more of its rate can't be told from a slow machine, and so causes a handover.
func (c *capacity) saturated(before, now ProcessorUse, span, trip, usualTrip time.Duration, load float64) bool {
	if now.Cores == 0 || span <= 0 {
		return false
	}
	cores := float64(now.Time-before.Time) / float64(span)
	if weigh(trip, usualTrip, noticeable) == quick {
		c.approach(cores, load)
		return false
	}
	share, meanWait := cores/float64(now.Cores), (now.Waited-before.Waited)/time.Duration(max(now.Waits-before.Waits, 1))
	queues := share > fullShare || (share > starvedShare && meanWait >= trip/waitsPerTrip)
	if !queues || cores < c.cores/quickFactor || load < c.load/slowFactor {
		return false
	}
	// The averages only rise here, so that a gradual decline adds up.
	c.approach(max(cores, c.cores), max(load, c.load))
	return true
}

func (c *capacity) approach(cores, load float64) {
	c.cores += (cores - c.cores) / 8
	c.load += (load - c.load) / 8
}
