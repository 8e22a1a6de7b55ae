package testbed

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ParentCgroup returns the directory below which this process can create cgroups with a controller, such as "memory".
func ParentCgroup(controller string) (string, error) {
	membership, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	return findParent("/sys/fs/cgroup", string(membership), controller)
}

// findParent returns the cgroup below which the members get theirs. membership is the content of /proc/self/cgroup.
//
// In version 1, that is the cgroup of this process. In version 2, a cgroup with processes can't limit its children, so
// it is the nearest ancestor that can.
func findParent(root, membership, controller string) (string, error) {
	unified := ""
	for line := range strings.Lines(membership) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		if slices.Contains(strings.Split(controllers, ","), controller) {
			return filepath.Join(root, controller, path), nil
		} else if controllers == "" {
			unified = path
		}
	}
	for dir := filepath.Join(root, unified); strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
		enabled, _ := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control")) // a missing file enables nothing
		if slices.Contains(strings.Fields(string(enabled)), controller) {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no cgroup of this process has the %s controller", controller)
}
