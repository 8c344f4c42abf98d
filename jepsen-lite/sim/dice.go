package sim

import (
	"hash/fnv"
	"io"
	"math/rand/v2"
	"strconv"
)

// newRand returns an independent random source for one purpose. Its values depend only on the seed
// and the purpose, so removing parts of a plan does not change the outcomes of the rest.
func newRand(seed uint64, purpose string) *rand.Rand {
	h := fnv.New64a()
	_, _ = io.WriteString(h, purpose)
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

func purpose(what string, n int) string { return what + strconv.Itoa(n) }
