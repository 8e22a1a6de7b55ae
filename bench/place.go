package main

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// describeMachine describes the processors, and the members' disks. It omits details that the operating system
// does not report.
func describeMachine(dirs testbed.Dirs) string {
	text := fmt.Sprintf("%d processors", runtime.NumCPU())
	info, _ := os.ReadFile("/proc/cpuinfo")
	if _, rest, ok := strings.Cut(string(info), "model name"); ok {
		model, _, _ := strings.Cut(rest, "\n")
		text += " (" + strings.TrimLeft(model, "\t :") + ")"
	}
	if disk := dirs.Describe(); disk != "" {
		text += ", " + disk
	}
	return text + ", " + runtime.GOOS + ", " + runtime.Version()
}

// awaitQuiet delays a benchmark for up to five seconds until the machine is quiet, and returns the last idle share. The disk may
// still be busy with the benchmark's own build, or with new file systems.
func awaitQuiet() (idle float64) {
	for i := 0; i < 5 && idle < quiet; i++ {
		idle = idleShare()
	}
	return idle
}

// idleShare samples the idle share of the processors for a second. It returns 1 if the share is not available.
func idleShare() float64 {
	idle, all := processorTimes()
	<-time.After(time.Second)
	idleNow, allNow := processorTimes()
	if allNow == all {
		return 1
	}
	return (idleNow - idle) / (allNow - all)
}

func processorTimes() (idle, all float64) {
	stat, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(stat), "\n")
	for i, field := range strings.Fields(line) {
		// Sum only the first eight numbers of /proc/stat. The rest are guest times, which Linux also counts in the
		// earlier numbers.
		if n, err := strconv.ParseFloat(field, 64); err == nil && i <= 8 {
			all += n
			if i == 4 {
				idle = n
			}
		}
	}
	return idle, all
}
