package testbed

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Describe describes the disks of the directories for a report. It returns "" if the operating system does not list them.
func (d Dirs) Describe() string {
	var mounts, disks []string
	for i := range Members {
		if mount, disk := describeDisk(d.Of(i)); !slices.Contains(mounts, mount) {
			mounts, disks = append(mounts, mount), append(disks, disk)
		}
	}
	text := strings.Join(slices.Compact(disks), " and ")
	if len(mounts) == Members {
		return "each member with its own " + text
	}
	return text
}

var diskKinds = map[string]string{
	"vd": " on a virtual disk", "xv": " on a virtual disk", "nv": " on an NVMe disk",
	"sd": " on a SCSI or SATA disk",
}

// describeDisk returns the innermost mount point that contains dir, and describes its file system and its kind of disk.
func describeDisk(dir string) (mount, disk string) {
	dir, err := filepath.Abs(dir)
	mounts, read := os.ReadFile("/proc/self/mounts")
	if err != nil || read != nil {
		return "", ""
	}
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		at := strings.TrimSuffix(fields[1], "/") + "/"
		if strings.HasPrefix(dir+"/", at) && len(at) >= len(mount) {
			device := filepath.Base(fields[0])
			mount, disk = at, fields[2]+diskKinds[device[:min(2, len(device))]]
		}
	}
	if limits, err := ReadLimits(mount); err == nil {
		disk += " on a modelled volume (" + limits.String() + ")"
	}
	return mount, disk
}
