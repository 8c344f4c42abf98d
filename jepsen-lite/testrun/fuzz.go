package testrun

import (
	"bytes"
	"cmp"
	"flag"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"runtime/metrics"
	"slices"
	"strconv"
	"testing"
)

// This file makes fuzz targets try mutated inputs in a plain `go test`, where
// package testing runs only the seeds. `go test -fuzz` finds more, but it recompiles everything,
// runs one target at a time, and is not reproducible.
//
// FANFOLD_FUZZ_TIMES multiplies the number of mutations, and FANFOLD_FUZZ_SEED selects different
// ones.

// FuzzBatch describes the inputs with which a decoder is tested.
type FuzzBatch struct {
	// Seeds are realistic inputs. There must be at least one.
	Seeds [][]byte
	// Mutations is the total over all seeds. Default 2,000.
	Mutations int
	// Memory is how many bytes a check may allocate, in addition to 1,000 for each byte of its
	// input. Default 4 MiB.
	Memory int
}

// FuzzSeeds converts strings to seeds.
func FuzzSeeds(texts ...string) (seeds [][]byte) {
	for _, text := range texts {
		seeds = append(seeds, []byte(text))
	}
	return seeds
}

// Fuzz is like f.Fuzz, but also tries mutations of the seeds in a plain test run. A check fails if
// it fails t, panics, or allocates too much. It may modify its input.
func (b FuzzBatch) Fuzz(f *testing.F, check func(t *testing.T, input []byte)) {
	if len(b.Seeds) == 0 {
		f.Fatal("there are no seeds")
	}
	for _, seed := range b.Seeds {
		f.Add(seed)
	}
	guided := flag.Lookup("test.fuzz").Value.String() != ""
	f.Fuzz(func(t *testing.T, input []byte) {
		if guided {
			b.try(t, input, check)
		} else {
			b.around(t, input, check)
		}
	})
}

// Test runs the batch within an ordinary test, which must not be parallel.
func (b FuzzBatch) Test(t *testing.T, check func(t *testing.T, input []byte)) {
	for _, seed := range b.Seeds {
		b.around(t, seed, check)
	}
}

// around checks a seed and its share of the mutations.
func (b FuzzBatch) around(t *testing.T, seed []byte, check func(*testing.T, []byte)) {
	r := rand.New(rand.NewPCG(uint64(fuzzSetting(t, "FANFOLD_FUZZ_SEED")), uint64(crc32.ChecksumIEEE(seed))))
	b.try(t, seed, check)
	for n := 1 + cmp.Or(b.Mutations, 2000)*fuzzSetting(t, "FANFOLD_FUZZ_TIMES")/len(b.Seeds); n > 0 && !t.Failed(); n-- {
		input := bytes.Clone(seed)
		for more := true; more; more = r.IntN(2) == 0 {
			input = mutate(r, input, b.Seeds[r.IntN(len(b.Seeds))])
		}
		b.try(t, input, check)
	}
}

func (b FuzzBatch) try(t *testing.T, input []byte, check func(*testing.T, []byte)) {
	returned := false
	defer func() {
		if !returned || t.Failed() {
			t.Logf("FANFOLD_FUZZ_SEED=%d, an input of %d bytes: %.4000q", fuzzSetting(t, "FANFOLD_FUZZ_SEED"), len(input), input)
		}
	}()
	cost := func() uint64 {
		before := allocated()
		// Clip the input, so that slicing past its end panics.
		check(t, slices.Clip(bytes.Clone(input)))
		return allocated() - before
	}
	// The allocation count is process-wide, so it includes one-time setup and other goroutines.
	// Repeat the measurement before failing: what the input causes recurs every time.
	if most := uint64(cmp.Or(b.Memory, 4<<20) + 1000*len(input)); cost() > most {
		if n := min(cost(), cost()); n > most {
			t.Errorf("%d bytes were allocated, and %d may be", n, most)
		}
	}
	returned = true
}

func allocated() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// fuzzSetting returns the integer in an environment variable, or 1 if it is unset.
func fuzzSetting(t *testing.T, variable string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), "1"))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// WriteFuzzFile writes an input for a decoder that takes a path. It replaces the file, because ext4
// flushes to disk when a file is truncated and rewritten.
func WriteFuzzFile(t *testing.T, path string, content []byte) {
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}
