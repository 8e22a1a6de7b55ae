package headroom

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

const (
	mib = 1 << 20

	v1Mount = "40 36 0:36 / /sys/fs/cgroup/memory rw,relatime shared:9 - cgroup cgroup rw,memory\n"
	v2Mount = "30 24 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n"
)

// system returns a file system with the two files of /proc, and with limits below /sys/fs/cgroup.
func system(groups, mounts string, limits map[string]string) fstest.MapFS {
	files := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
	for name, limit := range limits {
		files["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(limit + "\n")}
	}
	return files
}

func TestCgroupLimit(t *testing.T) {
	type limits = map[string]string
	for _, c := range []struct {
		name  string
		files fstest.MapFS
		want  int64
	}{
		{"not Linux", fstest.MapFS{}, Unlimited},
		{"v2 in a container", system("0::/\n", v2Mount, limits{"memory.max": "500"}), 500},
		{"v2 without a limit", system("0::/a\n", v2Mount, limits{"a/memory.max": "max"}), Unlimited},
		{"v2 with a lower limit on the parent", system("0::/a/b\n", v2Mount,
			limits{"a/b/memory.max": "900", "a/memory.max": "500", "c/memory.max": "1"}), 500},
		{"v2 outside the namespace", system("0::/../b\n", v2Mount, limits{"memory.max": "500"}), Unlimited},
		{"v1 beside v2", system("0::/\n4:memory:/a\n1:cpu:/\n", v2Mount+v1Mount,
			limits{"memory/a/memory.limit_in_bytes": "500", "memory.max": "1"}), 500},
		{"v1 without a limit", system("4:memory:/\n", v1Mount,
			limits{"memory/memory.limit_in_bytes": "9223372036854771712"}), Unlimited},
		{"v1 in a container", system(`4:cpu,memory:/a\x2db/c`+"\n",
			`40 36 0:36 /a\134x2db/c /sys/fs/cgroup/memory ro - cgroup cgroup rw,cpu,memory`+"\n",
			limits{"memory/memory.limit_in_bytes": "500"}), 500},
		{"v1 with the mount of a neighbor", system("4:memory:/ab\n",
			"40 36 0:36 /a /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			limits{"memory/memory.limit_in_bytes": "500"}), Unlimited},
	} {
		require.Equal(t, c.want, findCgroup(c.files).limit(), c.name)
	}
}

func FuzzCgroup(f *testing.F) {
	f.Add("0::/a\n", v2Mount, "500")
	f.Add("4:memory:/a\n", v1Mount, "-1")
	f.Fuzz(func(t *testing.T, groups, mounts, limit string) {
		files := system(groups, mounts, map[string]string{"memory.max": limit, "memory/memory.limit_in_bytes": limit})
		require.Positive(t, findCgroup(files).limit())
	})
}

func TestWarning(t *testing.T) {
	use := func(live, goLimit, cgroupLimit int64) Use {
		return Use{Live: live * mib, GCPercent: 100, GoLimit: goLimit, CgroupLimit: cgroupLimit}
	}
	require.Empty(t, use(1<<20, Unlimited, Unlimited).Warning(Unlimited))

	// Without GOMEMLIMIT, two states and their garbage must fit.
	require.Empty(t, use(200, Unlimited, 1000*mib).Warning(Unlimited))
	for _, goLimit := range []int64{Unlimited, 2000 * mib} {
		require.Contains(t, use(225, goLimit, 1000*mib).Warning(Unlimited), "holds 225 MiB, so installing a snapshot or "+
			"restoring a backup may take 1125 MiB, but the cgroup's limit is 1000 MiB: set GOMEMLIMIT")
	}

	// With GOMEMLIMIT, two states must fit.
	for _, cgroupLimit := range []int64{Unlimited, 1000 * mib} {
		require.Empty(t, use(360, 900*mib, cgroupLimit).Warning(Unlimited))
		require.Contains(t, use(400, 900*mib, cgroupLimit).Warning(Unlimited),
			"may take 1000 MiB, but GOMEMLIMIT is 900 MiB: give every member more memory, keep the Maps on disk")
	}

	// A heap that is mostly not the member's state does not double, but must still fit.
	small := MaxState(mib, mib)
	require.Empty(t, use(400, Unlimited, 1000*mib).Warning(small))
	require.NotEmpty(t, use(410, Unlimited, 1000*mib).Warning(small))
	require.Empty(t, use(720, 900*mib, 1000*mib).Warning(small))
	require.NotEmpty(t, use(730, 900*mib, 1000*mib).Warning(small))
}

func TestRead(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 40))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	state := make([]byte, 8*mib)
	runtime.GC()

	use := Read()
	require.GreaterOrEqual(t, use.Live, int64(len(state)))
	require.EqualValues(t, -1, use.GCPercent)
	require.Equal(t, int64(1<<40), use.GoLimit)
	runtime.KeepAlive(state)
}
