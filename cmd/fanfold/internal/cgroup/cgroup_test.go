package cgroup

import (
	"testing"
	"testing/fstest"
)

func TestMemoryLimit(t *testing.T) {
	const (
		v2     = "35 24 0:30 / /sys/fs/cgroup rw,nosuid,nodev,noexec,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate\n"
		v1     = "41 32 0:36 / /sys/fs/cgroup/memory rw,relatime shared:17 - cgroup cgroup rw,memory\n"
		noneV1 = "9223372036854771712\n"
	)
	for _, test := range []struct {
		name, cgroup, mounts string
		files                map[string]string // below /sys/fs/cgroup
		want                 int64
	}{
		{name: "another operating system"},
		{"container", "0::/\n", v2, map[string]string{"memory.max": "268435456\n", "memory.high": "max\n"}, 256 << 20},
		{"container without a limit", "0::/\n", v2, map[string]string{"memory.max": "max\n"}, 0},
		{"systemd MemoryHigh", "0::/system.slice/fanfold.service\n", v2, map[string]string{
			"system.slice/fanfold.service/memory.max":  "1073741824\n",
			"system.slice/fanfold.service/memory.high": "536870912\n",
			"system.slice/other.service/memory.max":    "4096\n",
		}, 512 << 20},
		{"limit on a parent", "0::/pods/a/b\n", v2,
			map[string]string{"pods/a/b/memory.max": "max\n", "pods/a/memory.max": "536870912\n"}, 512 << 20},
		{"v1 beside an empty v2", "5:cpu,cpuacct:/x\n4:memory:/a\n0::/a\n",
			v1 + "33 32 0:28 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n",
			map[string]string{
				"memory/memory.limit_in_bytes": noneV1, "memory/a/memory.limit_in_bytes": "268435456\n",
			}, 256 << 20},
		{"v1 without a limit", "4:memory:/\n", v1, map[string]string{"memory/memory.limit_in_bytes": noneV1}, 0},
		{"v1 container", "4:memory:/docker/3f1c\n",
			"9 8 0:36 /docker/3f1c /sys/fs/cgroup/memory ro master:17 - cgroup cgroup rw,memory\n",
			map[string]string{"memory/memory.limit_in_bytes": "268435456\n"}, 256 << 20},
		{"another cgroup is mounted", "4:memory:/docker/3f1c0\n",
			"9 8 0:36 /docker/3f1c /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			map[string]string{"memory/memory.limit_in_bytes": "268435456\n"}, 0},
	} {
		root := fstest.MapFS{}
		if test.cgroup != "" {
			root["proc/self/cgroup"] = &fstest.MapFile{Data: []byte(test.cgroup)}
			root["proc/self/mountinfo"] = &fstest.MapFile{Data: []byte(test.mounts)}
		}
		for name, text := range test.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := MemoryLimit(root); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
}
