package main

import (
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cgroup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

const (
	// minMemory is the smallest value that --memory accepts.
	smallestMemory = 128 << 20
	// minHugePageMemory is the smallest memory limit at which a node requests huge pages, which
	// round its memory use up.
	hugePagesFrom = 1 << 30
)

// memoryLimit returns the bytes that a node may use: the value of --memory, or else the limit of
// its cgroup. 0 means no limit.
func memoryLimit(flag string) (int64, error) {
	switch flag {
	case "":
		return cgroup.MemoryLimit(os.DirFS("/")), nil
	case "none":
		return 0, nil
	}
	bytes, err := output.ParseBytes(flag)
	if err != nil || bytes < smallestMemory || bytes > math.MaxInt64 {
		return 0, exit.Usagef("invalid --memory %q: use a size of at least 128MiB, or none", flag)
	}
	return int64(bytes), nil
}

// tuneMemory prepares the Go runtime for a node that may use limit bytes, or any amount if 0.
func tuneMemory(limit int64, logger *slog.Logger) {
	if limit == 0 || limit >= hugePagesFrom {
		largePages()
	}
	tuneGC()
	if limit == 0 {
		return
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(goMemoryLimit(limit))
	}
	logger.Info("sizing caches and buffers for the memory limit", "limit_mib", limit>>20)
	if limit < smallestMemory {
		logger.Warn("the memory limit is below 128 MiB, so the node may be killed under load")
	}
}

// goMemoryLimit leaves room for what the Go runtime does not count: the binary's pages, socket
// buffers, and Pebble's cache and memtables in a build with cgo.
func goMemoryLimit(limit int64) int64 { return limit - limit/8 - min(limit/4, 288<<20) }
