// Package fuzz is for tests: it makes a fuzz target try damaged inputs in a plain `go test`, where package testing runs the seeds alone.
// `go test -fuzz` finds more, but compiles everything anew, takes one target at a time, and never does the same twice.
//
// FANFOLD_FUZZ_TIMES multiplies the size of every batch, and FANFOLD_FUZZ_SEED chooses other mutations.
package fuzz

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

// Batch says what a decoder is tried with.
type Batch struct {
	Seeds     [][]byte // inputs as the decoder really meets them; at least one
	Mutations int      // of all seeds together; default 2,000
	Memory    int      // bytes that a check may allocate, beside 1,000 for each byte of its input; default 4 MiB
}

// Texts makes seeds of texts.
func Texts(texts ...string) (seeds [][]byte) {
	for _, text := range texts {
		seeds = append(seeds, []byte(text))
	}
	return seeds
}

// Fuzz is f.Fuzz. A check fails by t, by a panic, or by allocating too much. It may change its input.
func (b Batch) Fuzz(f *testing.F, check func(t *testing.T, input []byte)) {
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

// Test runs the batch within a test that is not parallel.
func (b Batch) Test(t *testing.T, check func(t *testing.T, input []byte)) {
	for _, seed := range b.Seeds {
		b.around(t, seed, check)
	}
}

// around tries a seed, and its share of the mutations.
func (b Batch) around(t *testing.T, seed []byte, check func(*testing.T, []byte)) {
	r := rand.New(rand.NewPCG(uint64(setting(t, "FANFOLD_FUZZ_SEED")), uint64(crc32.ChecksumIEEE(seed))))
	b.try(t, seed, check)
	for n := 1 + cmp.Or(b.Mutations, 2000)*setting(t, "FANFOLD_FUZZ_TIMES")/len(b.Seeds); n > 0 && !t.Failed(); n-- {
		input := bytes.Clone(seed)
		for more := true; more; more = r.IntN(2) == 0 {
			input = mutate(r, input, b.Seeds[r.IntN(len(b.Seeds))])
		}
		b.try(t, input, check)
	}
}

func (b Batch) try(t *testing.T, input []byte, check func(*testing.T, []byte)) {
	returned := false
	defer func() {
		if !returned || t.Failed() {
			t.Logf("FANFOLD_FUZZ_SEED=%d, an input of %d bytes: %.4000q", setting(t, "FANFOLD_FUZZ_SEED"), len(input), input)
		}
	}()
	cost := func() uint64 {
		before := allocated()
		check(t, slices.Clip(bytes.Clone(input))) // clipped: to read behind its end panics
		return allocated() - before
	}
	// The count is that of the process, with what is done once and what other goroutines do. What the input costs, it costs each time.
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

// setting is a number of the environment; 1 where it has none.
func setting(t *testing.T, variable string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), "1"))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// WriteFile is for decoders that take a path. It makes a new file: ext4 waits for the disk when one is emptied and written again.
func WriteFile(t *testing.T, path string, content []byte) {
	if err := cmp.Or(os.RemoveAll(path), os.WriteFile(path, content, 0o600)); err != nil {
		t.Fatal(err)
	}
}
