package databench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"
)

// The baselines are what a programmer would write for one machine, without fault tolerance. Each
// uses all CPUs and writes its result as sorted lines.

// baselineWords counts the words of files.
func baselineWords(_ context.Context, paths []string, out string) error {
	return baselineCounts(paths, out, func(counts map[string]int, text string) {
		for w := range strings.FieldsSeq(text) {
			counts[w]++
		}
	})
}

// baselineGroups sums the lengths of the lines that share their first groupKey bytes.
func baselineGroups(_ context.Context, paths []string, out string) error {
	return baselineCounts(paths, out, func(counts map[string]int, text string) {
		for line := range strings.Lines(text) {
			line = strings.TrimSuffix(line, "\n")
			counts[line[:min(len(line), groupKey)]] += len(line)
		}
	})
}

// baselineCounts calls count on pieces of the files in parallel, with one map per goroutine, and
// writes the merged counts to out.
func baselineCounts(paths []string, out string, count func(counts map[string]int, text string)) error {
	type piece struct {
		path     string
		from, to int64
	}
	const size = 16 << 20
	var pieces []piece
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		for from := int64(0); from < info.Size(); from += size {
			pieces = append(pieces, piece{path, from, min(from+size, info.Size())})
		}
	}
	counts := make([]map[string]int, runtime.GOMAXPROCS(0))
	for i := range counts {
		counts[i] = map[string]int{}
	}
	err := parallel(len(counts), len(pieces), func(g, i int) error {
		text, err := readLines(pieces[i].path, pieces[i].from, pieces[i].to)
		if err == nil {
			count(counts[g], text)
		}
		return err
	})
	if err != nil {
		return err
	}
	sum := counts[0]
	for _, more := range counts[1:] {
		for w, n := range more {
			sum[w] += n
		}
	}
	return writeLines(out, func(to *bufio.Writer) {
		for _, w := range slices.Sorted(maps.Keys(sum)) {
			_, _ = to.WriteString(w)
			_ = to.WriteByte('\t')
			_, _ = to.WriteString(strconv.Itoa(sum[w]))
			_ = to.WriteByte('\n')
		}
	})
}

// readLines returns the lines that start in the byte range [from, to) of a file.
func readLines(path string, from, to int64) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	const beyond = 1 << 20 // extra bytes to read, to complete the last line
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	buf := make([]byte, min(to-from+beyond, info.Size()-from))
	n, err := file.ReadAt(buf, from)
	if err != nil && err != io.EOF {
		return "", err
	}
	buf = buf[:n]
	end := int(min(to-from, int64(n)))
	if line := bytes.IndexByte(buf[end-1:], '\n'); line >= 0 { // the range's last byte may be the newline
		end += line
	} else {
		end = n
	}
	start := 0
	if from > 0 {
		var before [1]byte
		if _, err := file.ReadAt(before[:], from-1); err != nil {
			return "", err
		}
		if before[0] != '\n' {
			start = bytes.IndexByte(buf, '\n') + 1
		}
	}
	buf = buf[start:max(start, end)]
	return unsafe.String(unsafe.SliceData(buf), len(buf)), nil
}

// baselineIndex builds an inverted index from identifiers to the files that contain them.
func baselineIndex(_ context.Context, paths []string, out string) error {
	found := make([]map[string][]int32, runtime.GOMAXPROCS(0))
	for i := range found {
		found[i] = map[string][]int32{}
	}
	err := parallel(len(found), len(paths), func(g, i int) error {
		text, err := os.ReadFile(paths[i])
		if err != nil {
			return err
		}
		for w := range identifiers(text) {
			if files := found[g][string(w)]; len(files) == 0 || files[len(files)-1] != int32(i) {
				found[g][string(w)] = append(files, int32(i))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	sum := found[0]
	for _, more := range found[1:] {
		for w, files := range more {
			sum[w] = append(sum[w], files...)
		}
	}
	return writeLines(out, func(to *bufio.Writer) {
		for _, w := range slices.Sorted(maps.Keys(sum)) {
			_, _ = to.WriteString(w)
			slices.Sort(sum[w])
			for _, i := range sum[w] {
				_ = to.WriteByte('\t')
				_, _ = to.WriteString(paths[i])
			}
			_ = to.WriteByte('\n')
		}
	})
}

// baselineSort runs the system's sort command.
func baselineSort(ctx context.Context, paths []string, out string) error {
	cmd := exec.CommandContext(ctx, "sort", append([]string{"--parallel=" + strconv.Itoa(runtime.NumCPU()), "-o", out}, paths...)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("sort: %w: %s", err, said)
	}
	return nil
}

// parallel calls work for each i in [0, n) from the given number of goroutines. g is the index of
// the calling goroutine.
func parallel(goroutines, n int, work func(g, i int) error) error {
	var next atomic.Int64
	errs := make([]error, goroutines)
	var all sync.WaitGroup
	for g := range goroutines {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && errs[g] == nil; i = int(next.Add(1)) - 1 {
				errs[g] = work(g, i)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

func writeLines(path string, write func(*bufio.Writer)) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	to := bufio.NewWriterSize(file, 1<<20)
	write(to)
	return cmp.Or(to.Flush(), file.Close())
}
