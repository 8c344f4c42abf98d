package proctuning

/*
#include <malloc.h>

// Other C libraries, such as musl, return freed memory by themselves.
static void fix_mmap_threshold(void) {
#ifdef __GLIBC__
	mallopt(M_MMAP_THRESHOLD, 128 << 10);
#endif
}

static void trim(void) {
#ifdef __GLIBC__
	malloc_trim(0);
#endif
}
*/
import "C"

import (
	"time"

	"golang.org/x/sys/unix"
)

// hasCHeap reports whether Pebble's cache and memtables are known to lie outside the Go heap.
const hasCHeap = true

const trimEvery = 100 * time.Millisecond

// shrinkCHeap makes malloc return freed memory to the system, until the process ends.
//
// glibc gives each thread an arena, which keeps what is freed in it. Goroutines move between
// threads, so in time every arena is as large as all of Pebble's memory. The number of arenas cannot
// be lowered, because the threads exist before the memory limit is known.
func shrinkCHeap() {
	// By default the threshold rises above the size of a memtable, which then stays in an arena.
	C.fix_mmap_threshold()
	// Reexec has requested huge pages, with which the kernel would fill the trimmed gaps again.
	_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0)
	go func() {
		for range time.Tick(trimEvery) {
			C.trim()
		}
	}()
}
