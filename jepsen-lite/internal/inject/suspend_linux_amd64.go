//go:build chaos

package inject

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// The monotonic clock of a suspended machine stands still. That of a stopped process keeps running,
// so its timers fire as soon as it resumes, and it notices a pause that a suspended machine would
// not.
//
// To simulate suspension, this file makes the runtime read its monotonic clock through
// clockGettime, which subtracts the time for which the process was stopped. The runner writes that
// time to a memory-mapped file before it resumes the process.

var stood *int64 // nanoseconds; read by clockGettime

func entry() uintptr
func clockGettime()

var standing sync.Mutex

// standStill makes the monotonic clock subtract the nanoseconds stored in an 8-byte file. Only the
// first successful call has an effect.
func standStill(file string) error {
	standing.Lock()
	defer standing.Unlock()
	if stood != nil {
		return nil
	}
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	mapped, err := syscall.Mmap(int(f.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return err
	}
	reader, err := runtimeClock()
	if err != nil {
		return errors.Join(err, syscall.Munmap(mapped))
	}
	stood = (*int64)(unsafe.Pointer(&mapped[0]))
	atomic.StoreUintptr(reader, entry())
	return nil
}

//go:linkname gettimeofday runtime.vdsoGettimeofdaySym
var gettimeofday uintptr

// runtimeClock returns the runtime's variable that points to clock_gettime. The linker forbids a
// linkname for it but allows one for its neighbor, so runtimeClock searches the memory around the
// neighbor for the function's address.
func runtimeClock() (*uintptr, error) {
	clock, err := systemClock()
	if err != nil {
		return nil, err
	}
	const around = 256 << 10
	memory, err := os.Open("/proc/self/mem") // reading an unmapped page here returns an error instead of crashing
	if err != nil {
		return nil, err
	}
	defer memory.Close()
	var found []*uintptr
	here, word := uintptr(unsafe.Pointer(&gettimeofday)), make([]byte, 4096)
	for page := (here - around) &^ 4095; page < here+around; page += 4096 {
		if n, err := memory.ReadAt(word, int64(page)); err != nil || n < len(word) {
			continue
		}
		for at := uintptr(0); at < 4096; at += 8 {
			if binary.NativeEndian.Uint64(word[at:]) == uint64(clock) {
				address := page + at
				found = append(found, *(**uintptr)(unsafe.Pointer(&address)))
			}
		}
	}
	if len(found) != 1 {
		return nil, fmt.Errorf("chaos: cannot locate the runtime's clock: %d candidates", len(found))
	}
	return found[0], nil
}

// systemClock is the address of clock_gettime in the kernel's vDSO.
func systemClock() (uintptr, error) {
	const sysinfoEhdr = 33
	auxv, err := os.ReadFile("/proc/self/auxv")
	if err != nil {
		return 0, err
	}
	for ; len(auxv) >= 16; auxv = auxv[16:] {
		if binary.NativeEndian.Uint64(auxv) != sysinfoEhdr {
			continue
		}
		base := binary.NativeEndian.Uint64(auxv[8:])
		memory, err := os.Open("/proc/self/mem")
		if err != nil {
			return 0, err
		}
		defer memory.Close()
		image, err := elf.NewFile(io.NewSectionReader(memory, int64(base), 64<<10))
		if err != nil {
			return 0, err
		}
		symbols, err := image.DynamicSymbols()
		for _, s := range symbols {
			if s.Name == "__vdso_clock_gettime" {
				return uintptr(base + s.Value), nil
			}
		}
		return 0, errors.Join(err, errors.New("chaos: the kernel's vDSO has no clock"))
	}
	return 0, errors.New("chaos: the kernel has no vDSO")
}
