package namespace

import (
	"fmt"
	"testing"
)

// IP returns an address in the subnet of [MakeBridge].
func IP(host byte) string { return fmt.Sprint("10.9.0.", host) }

// MakeBridge gives the test's network namespace a bridge without a route out. The test is host 1 of its subnet.
func MakeBridge(t *testing.T) {
	Prepare(t, t.TempDir(), `command -v nsenter; ip link set lo up
		ip link add hub address 02:00:00:00:00:01 type bridge; ip addr add `+IP(1)+`/24 dev hub; ip link set hub up`)
}

// Connect links the network namespace of a process to the bridge. The MAC address follows from the IP address, so that no
// cache of neighbors is outdated.
func Connect(t *testing.T, link string, pid int, host byte) {
	Prepare(t, t.TempDir(), fmt.Sprintf(`ip link add %[1]s type veth peer name eth0 address 02:00:00:00:00:%02[2]x netns %[3]d
		ip link set %[1]s master hub up
		nsenter -t %[3]d -n sh -ec 'ip link set lo up; ip addr add %[4]s/24 dev eth0; ip link set eth0 up'`,
		link, host, pid, IP(host)))
}
