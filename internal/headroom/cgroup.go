package headroom

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// cgroup locates the memory limits of a Linux process; see cgroups(7). The zero value has no limit.
type cgroup struct {
	root fs.FS
	// files names the limit of the process's own cgroup, and those of its visible ancestors. All of them apply.
	files []string
}

// findCgroup returns the cgroup of this process, given the root of the file system.
func findCgroup(root fs.FS) cgroup {
	// Other systems lack these files, and so have no limit.
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	own, v1 := memoryCgroup(string(groups))
	c, name := cgroup{root: root}, "memory.max"
	if v1 {
		name = "memory.limit_in_bytes"
	}
	for line := range strings.Lines(string(mounts)) {
		shows, at, ok := cgroupMount(line, v1)
		// A container often sees only its own part of the hierarchy.
		below, visible := strings.CutPrefix(own+"/", strings.TrimSuffix(shows, "/")+"/")
		if !ok || !visible || slices.Contains(strings.Split(below, "/"), "..") {
			continue
		}
		for dir := path.Join("/", below); ; dir = path.Dir(dir) {
			c.files = append(c.files, strings.TrimPrefix(path.Join(at, dir, name), "/"))
			if dir == "/" {
				break
			}
		}
	}
	return c
}

// memoryCgroup returns the path of the cgroup that controls memory, from the text of /proc/self/cgroup. On a system
// with both versions of cgroups, the controller belongs to version 1 if it is listed there.
func memoryCgroup(text string) (own string, v1 bool) {
	for line := range strings.Lines(text) {
		_, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		if listsMemory(controllers) {
			return group, true
		}
		if controllers == "" {
			own = group
		}
	}
	return own, false
}

func listsMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// unescape reverses the escapes of the paths in /proc/self/mountinfo.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace

// cgroupMount parses a line of /proc/self/mountinfo; see proc_pid_mountinfo(5). If the line mounts the hierarchy that
// controls memory, cgroupMount returns the cgroup that the mount shows, and the mount point.
func cgroupMount(line string, v1 bool) (shows, at string, ok bool) {
	before, after, _ := strings.Cut(line, " - ")
	mount, system := strings.Fields(before), strings.Fields(after)
	if len(mount) < 5 || len(system) < 3 {
		return "", "", false
	}
	ok = system[0] == "cgroup2"
	if v1 {
		ok = system[0] == "cgroup" && listsMemory(system[2])
	}
	return unescape(mount[3]), unescape(mount[4]), ok
}

// noLimitAbove separates real limits from the one with which version 1 says "none": the highest multiple of the page
// size.
const noLimitAbove = 1 << 62

// limit returns the lowest limit that applies, or [Unlimited].
func (c cgroup) limit() int64 {
	lowest := int64(Unlimited)
	for _, name := range c.files {
		// In version 2, a cgroup without a limit says "max" or lacks the file.
		text, _ := fs.ReadFile(c.root, name)
		n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err == nil && n > 0 && n < noLimitAbove {
			lowest = min(lowest, n)
		}
	}
	return lowest
}
