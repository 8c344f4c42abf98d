package data

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// LargeValues is an [sdk.Codec] that offloads large inputs and results to the store instead of
// sending them through the cluster's log (the claim-check pattern). This includes the items of an
// Each and the partial results of a Fold. Lists are handled item by item; wrap a list in a struct
// to offload it as a whole.
//
// All applications that share jobs need the codec. The zero value of each field selects its
// default. It is safe for concurrent use.
type LargeValues struct {
	// Above is the size in bytes of JSON from which a value is offloaded. Default 64 KiB.
	Above int
	// Keep is the least time for which a value is kept after it was last written, in whole days.
	// It is also kept for as long as a job that has it exists. Default 30 days.
	Keep time.Duration
	// Codec optionally encodes all values, including offloaded ones.
	Codec sdk.Codec

	mu    sync.Mutex
	swept time.Time
}

const (
	largeAbove = 64 << 10
	largeKeep  = 30 * 24 * time.Hour
	day        = 24 * time.Hour
	largeCodec = "store"
	largeWait  = 10 * time.Minute // for one value
	sweepEvery = time.Hour
	// maxKeep is the most whole days that a time.Duration can express.
	maxKeep = math.MaxInt64 / day * day
)

// Encode implements [sdk.Codec]. The cluster stores the store's address, as the key, and the file's
// name. Equal values share one file, so equal submissions remain equal.
func (l *LargeValues) Encode(plain, salt []byte) (e sdk.Encoded, err error) {
	doc := plain
	if l.Codec != nil {
		if e, err = l.Codec.Encode(plain, salt); err != nil || len(e.Data) <= cmp.Or(l.Above, largeAbove) {
			return e, err
		}
		if doc, err = json.Marshal(e); err != nil {
			return e, err
		}
	} else if len(plain) <= cmp.Or(l.Above, largeAbove) {
		return e, nil
	}
	address, err := Address()
	if err != nil {
		return e, err
	}
	blobs, err := Open(address)
	if err != nil {
		return e, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), largeWait)
	defer cancel()
	days := max(1, int((min(cmp.Or(l.Keep, largeKeep), maxKeep)-1)/day)+1)
	sum := sha256.Sum256(doc)
	name := mapreduce.LargeDir + strconv.Itoa(days) + "/" + hex.EncodeToString(sum[:])
	if err := store.WriteFile(ctx, blobs, name, doc, true); err != nil {
		return e, fmt.Errorf("write a large value to the store: %w", err)
	}
	if err := l.sweep(ctx, blobs); err != nil {
		return e, fmt.Errorf("remove old values from the store: %w", err)
	}
	return sdk.Encoded{Codec: largeCodec, Key: address, Data: []byte(name)}, nil
}

// Decode implements sdk.Codec.
func (l *LargeValues) Decode(e sdk.Encoded) ([]byte, error) {
	if e.Codec != largeCodec {
		if l.Codec == nil {
			return nil, fmt.Errorf("it was encoded by the codec %s, which is not configured", e.Codec)
		}
		return l.Codec.Decode(e)
	}
	name := string(e.Data)
	hash := name[strings.LastIndexByte(name, '/')+1:]
	if !strings.HasPrefix(name, mapreduce.LargeDir) || strings.Contains(name, "..") {
		return nil, fmt.Errorf("%.100q names no place where a value can be stored", name)
	}
	store, err := Open(e.Key)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), largeWait)
	defer cancel()
	file, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return nil, fmt.Errorf("read a large value from the store %s: %w", e.Key, err)
	}
	defer file.Close()
	doc, err := io.ReadAll(file)
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(doc); hex.EncodeToString(sum[:]) != hash {
		return nil, fmt.Errorf("%w: %s in %s", spill.ErrDamaged, name, e.Key)
	}
	if l.Codec == nil {
		return doc, nil
	}
	var inner sdk.Encoded
	if err := json.Unmarshal(doc, &inner); err != nil || inner.Codec == "" {
		// The value was written without an inner codec.
		return doc, nil
	}
	return l.Codec.Decode(inner)
}

// sweep deletes the expired values that no job uses, at most once per sweepEvery.
func (l *LargeValues) sweep(ctx context.Context, store Store) error {
	now := time.Now()
	l.mu.Lock()
	due := now.Sub(l.swept) > sweepEvery
	if due {
		l.swept = now
	}
	l.mu.Unlock()
	if !due {
		return nil
	}
	used := sync.OnceValues(func() (map[string]bool, error) { return usedValues(ctx, store) })
	for e, err := range store.List(ctx, mapreduce.LargeDir) {
		if err != nil {
			return err
		}
		days, _, _ := strings.Cut(strings.TrimPrefix(e.Name, mapreduce.LargeDir), "/")
		n, err := strconv.Atoi(days)
		if err != nil || int(now.Sub(e.Changed)/day) < n || !mapreduce.IsOwnFile(e.Name) {
			continue
		}
		hashes, err := used()
		if err == nil && !hashes[path.Base(e.Name)] {
			err = store.Remove(ctx, e.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A job that has a large value marks it with an empty file in its own directory. That directory is
// deleted after the job, so the value needs no holds of its own.
const usesDir = "large/"

// usedValues returns the hashes of the values that jobs have marked.
func usedValues(ctx context.Context, store Store) (map[string]bool, error) {
	hashes := map[string]bool{}
	for e, err := range store.List(ctx, mapreduce.JobsDir) {
		if err != nil {
			return nil, err
		}
		if hash, found := strings.CutPrefix(e.Name, mapreduce.JobDir(mapreduce.OwnerOf(e.Name))+usesDir); found {
			hashes[hash] = true
		}
	}
	return hashes, nil
}

// largeReference matches the JSON of what Encode returns, and captures its Data.
var largeReference = regexp.MustCompile(`"\$encoded":"` + largeCodec + `","key":"(?:[^"\\]|\\.)*","data":"([^"]*)"`)

// CodecChore returns the chore that deletes the marks of purged jobs, or nil for another codec.
func (hooks) CodecChore(codec sdk.Codec) *sdk.Chore {
	if _, isLarge := codec.(*LargeValues); isLarge {
		return Sweeping
	}
	return nil
}

// RetainEncoded marks the large values in a document as used by a job.
func (hooks) RetainEncoded(c *sdk.Client, codec sdk.Codec, job string, doc []byte) error {
	if _, isLarge := codec.(*LargeValues); !isLarge {
		return nil
	}
	for _, match := range largeReference.FindAllSubmatch(doc, -1) {
		name, _ := base64.StdEncoding.DecodeString(string(match[1]))
		mark := mapreduce.JobDir(job) + usesDir + path.Base(string(name))
		if key := (holdKey{job: job, dir: mark}); mapreduce.IsOwnFile(mark) && !recentHolds.has(key) {
			if err := writeMark(c, job, mark); err != nil {
				return err
			}
			recentHolds.add(key)
		}
	}
	return nil
}

func writeMark(c *sdk.Client, job, mark string) error {
	address, err := Address()
	if err != nil {
		return err
	}
	blobs, err := Open(address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), largeWait)
	defer cancel()
	// The next sweep adds a hold that is missing, as for a job that is only about to be submitted.
	if key := (holdKey{job: job, dir: usesDir}); c != nil && !recentHolds.has(key) {
		_ = holdFor(ctx, c, blobs, job, job)
		recentHolds.add(key)
	}
	return store.WriteFile(ctx, blobs, mark, nil, true)
}
