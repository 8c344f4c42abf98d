//go:build full

package testrun

import (
	"encoding/binary"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestBatch_TheSeedDecidesWhatIsTried(t *testing.T) {
	tried := func(seed string) (all []string) {
		t.Setenv("FANFOLD_FUZZ_SEED", seed)
		FuzzBatch{Seeds: FuzzSeeds("a text of some length", ""), Memory: 1 << 30}.Test(t, func(_ *testing.T, b []byte) { all = append(all, string(b)) })
		return all
	}
	first := tried("1")
	if !slices.Equal(first, tried("1")) || slices.Equal(first, tried("2")) {
		t.Error("one seed gives two batches, or two give one")
	}
	slices.Sort(first)
	if n := len(slices.Compact(first)); n < 1000 {
		t.Errorf("%d inputs differ", n)
	}
}

var kept []byte

// TestBatch_FindsPlantedBugs runs decoders that trust a length, each in a process that is to fail.
func TestBatch_FindsPlantedBugs(t *testing.T) {
	planted := map[string]func(b []byte, size uint64){
		"slice bounds out of range": func(b []byte, size uint64) { kept = b[:size] },
		"bytes were allocated":      func(_ []byte, size uint64) { kept = make([]byte, min(size, 8<<20)) },
	}
	if decode := planted[os.Getenv("PLANTED")]; decode != nil {
		FuzzBatch{Seeds: FuzzSeeds("\x05hello")}.Test(t, func(_ *testing.T, b []byte) {
			if size, n := binary.Uvarint(b); n > 0 {
				decode(b[n:], size)
			}
		})
		return
	}
	for want := range planted {
		cmd := exec.Command(os.Args[0], "-test.run="+t.Name())
		cmd.Env = append(os.Environ(), "PLANTED="+want)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) || !strings.Contains(string(out), "an input of") {
			t.Errorf("want %q and the input; got %v\n%s", want, err, out)
		}
	}
}
