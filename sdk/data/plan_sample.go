package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"unsafe"
)

// A Sort chooses its range boundaries from a sample, which is taken at a random place in each
// stretch of the input. A piece without a place is not read, and one that cannot be seeked is read
// whole. Each sampled key is weighted with the number of records that it stands for.
const (
	placesPerPartition = 32
	recordsPerPlace    = 4
	// sampleBytes is how much is read at a place, unless the lines are longer.
	sampleBytes = 2 << 10
	// maxEffort is how many times more records are sampled if the mapper drops most of them.
	maxEffort = 64
	// minSeek is the distance between places from which seeking is cheaper than reading on.
	minSeek = 256 << 10
	// maxBoundBytes is how much of a key is sampled.
	maxBoundBytes = 4 << 10

	// Without scan tasks, the plan maps the first quickRecords at each of quickPlaces.
	quickPlaces, quickRecords = 256, 32
)

type weightedKey struct {
	Key    []byte  `json:"k"`
	Weight float64 `json:"w"`
}

// places returns at how many places the input is sampled.
func (pl *planner) places(splits [][]piece) int64 {
	partitions := cmp.Or(int64(pl.partitions), min(minBuckets, 2*totalSize(splits)/maxPartitionBytes))
	return placesPerPartition * max(16, partitions)
}

// orderSamples spreads places over the input, and marks the pieces that have one.
func orderSamples(splits [][]piece, places int64) {
	step, random := max(1, totalSize(splits)/places), rand.New(rand.NewPCG(1, 1))
	var passed int64 // like next, an offset in the pieces that are smaller than step
	next := random.Int64N(step)
	for _, pieces := range splits {
		for i := range pieces {
			p, size := &pieces[i], max(1, pieces[i].Size)
			if p.Items != nil { // they have no size
				p.Scan.Places, p.Scan.Scale = places/maxMerged, 1
			} else if size >= step {
				p.Scan.Places, p.Scan.Scale = (size+step/2)/step, 1
			} else {
				for passed += size; next < passed; next = (next/step+1)*step + random.Int64N(step) {
					p.Scan.Places, p.Scan.Scale = 1, p.Scan.Scale+float64(step)/float64(size)
				}
			}
		}
	}
}

// window returns up to size bytes of a seekable piece, from an offset in it.
func (p piece) window(at, size int64) *piece {
	p.Line, p.From, p.Size = 0, p.From+at, min(size, p.Size-at)
	return &p
}

// sampler chooses records without knowing how many there are. It divides them into blocks that
// grow with their position, and takes a random record from each.
type sampler struct {
	random *rand.Rand
	quota  int64   // a block has 1/quota of the keys before it
	keys   int64   // estimated, in the current piece
	scale  float64 // how many records of the input each one that is read stands for
	// size and end are those of the current block, and chosen is its record.
	size, end, chosen int64
}

// takes reports whether record n of a piece, counted from 1, is in the sample.
func (s *sampler) takes(n int64) bool {
	if n == 1 {
		s.keys = 0
	}
	if n == 1 || n >= s.end {
		s.size = max(1, max(min(n, s.keys), n/maxEffort)/s.quota)
		s.end, s.chosen = n+s.size, n+s.random.Int64N(s.size)
	}
	return n == s.chosen
}

// quantiles sorts keys, and returns n that are evenly spaced by weight and share the total weight.
// offset, from 0 to 1, is the position of each in its share.
func quantiles(keys []weightedKey, n int, offset float64) (some []weightedKey) {
	slices.SortFunc(keys, func(a, b weightedKey) int { return bytes.Compare(a.Key, b.Key) })
	var share, passed float64
	for _, k := range keys {
		share += k.Weight / float64(n)
	}
	for _, k := range keys {
		for passed += k.Weight; len(some) < n && (float64(len(some))+offset)*share < passed; {
			some = append(some, weightedKey{k.Key, share})
		}
	}
	return some
}

// sampling returns a mapping that passes the encoded keys to add, and ignores bad records.
func (p *program) sampling(add func(key []byte)) *mapping {
	m := &mapping{skipper: skipper{limit: BadRecords{Share: 1}}}
	var key []byte
	p.loops.forward(m, func(k, _ unsafe.Pointer) (err error) {
		key, err = p.keys.Append(key[:0], k)
		add(bytes.Clone(key[:min(len(key), maxBoundBytes)]))
		return err
	})
	return m
}

// sampleSplit samples the pieces of scan task n.
func (p *program) sampleSplit(ctx context.Context, n int, pieces []piece) (keys []weightedKey, _ error) {
	s, enough := &sampler{random: rand.New(rand.NewPCG(uint64(n), 0))}, 0
	m := p.sampling(func(key []byte) {
		s.keys += s.size
		if keys = append(keys, weightedKey{key, s.scale * float64(s.size)}); len(keys) > 16*enough {
			keys = quantiles(keys, 4*enough, s.random.Float64())
		}
	})
	m.sampler, m.total = s, sizeOf(pieces)
	for _, whole := range pieces {
		if whole.Scan.Places == 0 {
			continue
		}
		s.quota, s.scale = recordsPerPlace*whole.Scan.Places, whole.Scan.Scale
		if formatOf(whole.Format) != nil { // its row groups may reach far beyond the piece
			s.quota *= min(8, whole.Stamp.Size/whole.Size)
		}
		enough += 2 * int(s.quota)
		read := m.piece
		if whole.Size/whole.Scan.Places >= minSeek && cuttable(ctx, &whole) {
			read = m.windows
		}
		if err := read(ctx, &whole); err != nil {
			return nil, err
		}
	}
	if len(keys) > enough {
		keys = quantiles(keys, enough, s.random.Float64())
	}
	return keys, nil
}

// windows samples the lines at each place of a seekable piece.
func (m *mapping) windows(ctx context.Context, p *piece) error {
	s, step, size := m.sampler, p.Size/p.Scan.Places, int64(sampleBytes)
	for place := int64(0); place < p.Scan.Places; {
		before := m.Records
		s.quota, s.scale, s.keys = recordsPerPlace, p.Scan.Scale*float64(step)/float64(size), 0
		if err := m.piece(ctx, p.window(place*step+s.random.Int64N(step-size+1), size)); err != nil {
			return err
		}
		mayGrow := size < step && (m.Records < before+recordsPerPlace || size < maxEffort*sampleBytes)
		if s.keys > 0 || !mayGrow {
			place++
		}
		if s.keys < recordsPerPlace && mayGrow {
			size = min(8*size, step)
		}
	}
	return nil
}

// quickSample is the sample of a plan without scan tasks. It sees only the start of a piece that
// cannot be seeked.
func (p *program) quickSample(ctx context.Context, splits [][]piece) (keys []weightedKey, _ error) {
	m := p.sampling(func(key []byte) { keys = append(keys, weightedKey{key, 1}) })
	m.limit = quickRecords
	pieces := slices.Concat(splits...)
	orderSamples([][]piece{pieces}, quickPlaces)
	for _, whole := range pieces {
		var err error
		if whole.Scan.Places > 0 && !cuttable(ctx, &whole) {
			err = m.piece(ctx, &whole)
		} else {
			for i := int64(0); i < whole.Scan.Places && err == nil; i++ {
				err = m.piece(ctx, whole.window(whole.Size/whole.Scan.Places*i, sampleBytes))
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// chooseBounds sets the range boundaries of a Sort. Equal keys fall into the same bucket.
func (pl *planner) chooseBounds(ctx context.Context, pieces [][]piece, scanned scanResult) error {
	bounds, err := pl.cachedBounds(ctx, pieces)
	if err == nil && bounds == nil {
		bounds, err = pl.newBounds(ctx, pieces, scanned)
	}
	if err != nil {
		return err
	}
	pl.work.Buckets = len(bounds) + 1
	pl.work.Bounds, err = pl.values.add(bounds)
	return err
}

func (pl *planner) newBounds(ctx context.Context, pieces [][]piece, scanned scanResult) (bounds [][]byte, err error) {
	if !scanned.Sampled {
		if err := pl.values.write(ctx, pl.store); err != nil { // the mapper may read large parameters
			return nil, err
		}
		if scanned.Keys, err = pl.quickSample(pl.work.withParams(ctx, pl.store), pieces); err != nil {
			return nil, err
		}
	}
	bounds = [][]byte{}
	some := quantiles(scanned.Keys, pl.work.Buckets, 0)
	for i := 1; i < len(some); i++ {
		if !bytes.Equal(some[i].Key, some[i-1].Key) {
			bounds = append(bounds, some[i].Key)
		}
	}
	if pl.reuse != nil {
		err = newShelf(pl.store, pl.name, *pl.reuse).Put(ctx, pl.boundsKey(pieces), bounds)
	}
	return bounds, err
}

// cachedBounds returns the boundaries of an earlier job with Reuse, or nil. Cached runs are valid
// only for the same boundaries.
func (pl *planner) cachedBounds(ctx context.Context, pieces [][]piece) (bounds [][]byte, _ error) {
	if pl.reuse == nil {
		return nil, nil
	}
	pl.hashParams(ctx)
	if found, err := newShelf(pl.store, pl.name, *pl.reuse).Get(ctx, pl.boundsKey(pieces), &bounds); !found {
		return nil, err
	}
	return bounds, nil
}

// boundsKey changes when the size of the input passes a power of two.
func (pl *planner) boundsKey(pieces [][]piece) string {
	inputs, _ := json.Marshal(pl.source.Inputs) // they come from JSON
	var params strings.Builder
	for _, a := range pl.source.Params {
		fmt.Fprintf(&params, " %q %s", a.Name, a.Value.doc)
	}
	inputs = append(inputs, cmp.Or(pl.work.ParamsHash, params.String())...)
	return fmt.Sprintf("bounds %d %v %s", bits.Len64(uint64(totalSize(pieces))), pl.keys.Type, inputs)
}
