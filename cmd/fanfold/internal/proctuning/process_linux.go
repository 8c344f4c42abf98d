package proctuning

import (
	"os"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	defaultSlack = 50_000    // Linux's default timer slack, in nanoseconds
	TimerSlack   = 1_000_000 // a node's timer slack

	// HugePageBytes is how much of the start of the heap uses huge pages. A node under load rarely
	// has more.
	HugePageBytes = 384 << 20
)

// Reexec executes this binary again, with settings that only a new process can get. The PID,
// arguments and open files stay the same. It returns if the timer slack is not the default (as
// after systemd's TimerSlackNSec=, or after an earlier Reexec), or if exec fails.
//
// The timer slack is raised to 1 ms. Go's sysmon thread wakes every 20 µs to look for threads
// blocked in system calls, which a node makes constantly: three nodes on two CPUs spend an eighth
// of their time on it (docs/decisions/process-tuning.md). That thread starts before
// main, and a thread can only change its own slack.
//
// glibc's malloc, which Pebble uses in a build with cgo, is told to request huge pages, as
// requestHugePages does for the Go heap.
func Reexec() {
	runtime.LockOSThread() // the new process inherits this thread's slack
	defer runtime.UnlockOSThread()
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack != defaultSlack {
		return
	}
	path, err := os.Executable()
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, TimerSlack, 0, 0, 0) != nil {
		return
	}
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack != TimerSlack {
		return // otherwise the process would exec forever
	}
	env := os.Environ()
	if _, chosen := os.LookupEnv("GLIBC_TUNABLES"); !chosen {
		env = append(env, "GLIBC_TUNABLES=glibc.malloc.hugetlb=1")
	}
	_ = syscall.Exec(path, os.Args, env) // returns only if it failed
}

// requestHugePages requests 2 MiB pages for the start of the heap. Go does not, and Linux provides
// them only on request. Without them, a growing node spends a fifth of its time on page faults
// (docs/decisions/process-tuning.md).
//
// Go fills its heap from the lowest free address, so advice for a block that is freed at once
// applies to everything allocated there later. The block is not touched, and uses no memory.
func requestHugePages() {
	room, err := unix.Mmap(-1, 0, HugePageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return // the allocation would exceed a limit of this process, which is fatal in Go
	}
	_ = unix.Munmap(room)
	// A Builder's memory is not zeroed. make would touch the whole block if a collection had just
	// freed its start.
	var block strings.Builder
	block.Grow(HugePageBytes)
	block.WriteByte(0)
	// Without huge pages, the system continues to use small ones.
	_ = unix.Madvise(unsafe.Slice(unsafe.StringData(block.String()), HugePageBytes), unix.MADV_HUGEPAGE)
	runtime.KeepAlive(&block)
	runtime.GC() // otherwise the next collection would wait for a heap several times the block's size
}
