// Package cgroup reads the memory limit that Linux control groups put on this process.
package cgroup

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// unlimited is the value from which a limit means none: cgroup v1 reports that as almost 1<<63.
const unlimited = 1 << 60

// MemoryLimit returns the lowest limit, in bytes, of this process's cgroup and its visible
// ancestors, or 0 if there is none. root is the root file system. It supports cgroup v1 and v2.
func MemoryLimit(root fs.FS) int64 {
	lowest := int64(unlimited)
	for _, line := range lines(root, "proc/self/cgroup") {
		entry := strings.SplitN(line, ":", 3) // ID, controllers, path
		switch {
		case len(entry) < 3:
		case entry[1] == "":
			lowest = min(lowest, limitOf(root, "cgroup2", entry[2], "memory.max", "memory.high"))
		case hasMemory(entry[1]):
			lowest = min(lowest, limitOf(root, "cgroup", entry[2], "memory.limit_in_bytes"))
		}
	}
	if lowest == unlimited {
		return 0
	}
	return lowest
}

// limitOf returns the lowest value in the given files of a cgroup and its ancestors.
func limitOf(root fs.FS, fsType, group string, files ...string) int64 {
	lowest := int64(unlimited)
	for _, line := range lines(root, "proc/self/mountinfo") {
		before, after, _ := strings.Cut(line, " - ")
		mount, source := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(source) < 3 || source[0] != fsType || (fsType == "cgroup" && !hasMemory(source[2])) {
			continue
		}
		// A container without a cgroup namespace sees its own cgroup mounted at the top.
		top := strings.ReplaceAll(mount[3], `\134`, `\`) // systemd has backslashes in its names
		below, visible := strings.CutPrefix(group+"/", strings.TrimSuffix(top, "/")+"/")
		if !visible {
			continue
		}
		for dir := path.Clean("/" + below); ; dir = path.Dir(dir) {
			for _, file := range files {
				lowest = min(lowest, number(root, path.Join(".", mount[4], dir, file)))
			}
			if dir == "/" {
				break
			}
		}
	}
	return lowest
}

func hasMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

func number(root fs.FS, name string) int64 {
	text, _ := fs.ReadFile(root, name)
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || n <= 0 { // no file, or "max"
		return unlimited
	}
	return n
}

func lines(root fs.FS, name string) []string {
	text, _ := fs.ReadFile(root, name) // other systems have no such file, and no limit
	return strings.Split(string(text), "\n")
}
