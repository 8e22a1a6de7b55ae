package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// describeMachine describes the processors, and the disk that dir is on. It omits details that the operating system
// does not report.
func describeMachine(dir string) string {
	text := fmt.Sprintf("%d processors", runtime.NumCPU())
	info, _ := os.ReadFile("/proc/cpuinfo")
	if _, rest, ok := strings.Cut(string(info), "model name"); ok {
		model, _, _ := strings.Cut(rest, "\n")
		text += " (" + strings.TrimLeft(model, "\t :") + ")"
	}
	if disk := describeDisk(dir); disk != "" {
		text += ", " + disk
	}
	return text + ", " + runtime.GOOS + ", " + runtime.Version()
}

var diskKinds = map[string]string{
	"vd": " on a virtual disk", "xv": " on a virtual disk", "nv": " on an NVMe disk",
	"sd": " on a SCSI or SATA disk",
}

// describeDisk describes the file system and the kind of disk of the innermost mount that contains dir.
func describeDisk(dir string) string {
	dir, err := filepath.Abs(dir)
	mounts, read := os.ReadFile("/proc/self/mounts")
	if err != nil || read != nil {
		return ""
	}
	found, longest := "", 0
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		at := strings.TrimSuffix(fields[1], "/") + "/"
		if strings.HasPrefix(dir+"/", at) && len(at) >= longest {
			device := filepath.Base(fields[0])
			found, longest = fields[2]+diskKinds[device[:min(2, len(device))]], len(at)
		}
	}
	return found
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
