package data

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math"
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
	// Keep is how long a value is kept after it was last written, in whole days. A job that needs
	// it later fails. Default 30 days.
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

// sweep deletes expired values, at most once per sweepEvery.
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
	for e, err := range store.List(ctx, mapreduce.LargeDir) {
		if err != nil {
			return err
		}
		days, _, _ := strings.Cut(strings.TrimPrefix(e.Name, mapreduce.LargeDir), "/")
		n, err := strconv.Atoi(days)
		if err != nil || int(now.Sub(e.Changed)/day) < n || !mapreduce.IsOwnFile(e.Name) {
			continue
		}
		if err := store.Remove(ctx, e.Name); err != nil {
			return err
		}
	}
	return nil
}
