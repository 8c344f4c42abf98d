package data

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Reuse configures the cache of earlier results. The zero value of each field selects its default.
type Reuse struct {
	// Version identifies the code; results of other versions are not reused. The default is a hash
	// of the executable, so every different build starts with an empty cache.
	//
	// It must change with the mapper, the combiner, the function of [ReduceByKey], [OrderValues] or
	// [FirstN], the functions that prepare parameters, and the marshalers and tags of their types.
	// It must also change with any file, setting or service that those read by themselves, which
	// the default does not cover.
	Version string `json:"-"`
	// Age is how long a result is kept after its last use. Default 30 days.
	Age time.Duration `json:"age"`
	// Bytes limits the total size of the results under one name. The least recently used are
	// evicted first, but never one used in the last hour. Default 10 GiB.
	Bytes int64 `json:"bytes"`
}

const (
	shelfAge   = 30 * 24 * time.Hour
	shelfBytes = 10 << 30
	// inUse is how long a result is safe from eviction after its last use, because a job may still
	// be reading it.
	inUse = time.Hour
)

// Shelf is a cache of results in a store. A result's key should identify the inputs that produced
// it. All processes that open the same name in the same store share the cache. It is safe for
// concurrent use.
//
// This is a low-level API for the command line. Jobs use [Reduction.Reuse].
type Shelf struct {
	store Store
	dir   string
	reuse Reuse
}

// settingsFile holds a cache's Reuse limits, so that any process can evict from it.
const settingsFile = "settings"

// OpenShelf opens a cache, and evicts expired and excess results from all caches in the store.
func OpenShelf(ctx context.Context, store Store, name string, reuse Reuse) (*Shelf, error) {
	s := newShelf(store, name, reuse)
	doc, err := json.Marshal(s.reuse)
	if err == nil {
		err = s.write(ctx, s.dir+settingsFile, doc)
	}
	if err == nil {
		err = sweepShelves(ctx, store, time.Now())
	}
	if err != nil {
		return nil, fmt.Errorf("open the cache %s: %w", name, err)
	}
	return s, nil
}

func newShelf(store Store, name string, reuse Reuse) *Shelf {
	if reuse.Version == "" {
		reuse.Version = executableHash()
	}
	reuse.Age, reuse.Bytes = cmp.Or(reuse.Age, shelfAge), cmp.Or(reuse.Bytes, shelfBytes)
	return &Shelf{store, mapreduce.CacheDir + strings.ReplaceAll(name, "/", "_") + "/", reuse}
}

// executableHash returns a hash of the running executable. If it cannot be read, the result is a
// unique value, which matches no cached result.
var executableHash = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		return sdk.NewJobID()
	}
	file, err := os.Open(path)
	if err != nil {
		return sdk.NewJobID()
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return sdk.NewJobID()
	}
	return hex.EncodeToString(sum.Sum(nil))
})

// notePath returns the name of the file that holds a key's note. The names of the result's other
// files consist of this name, a dash and a suffix.
func (s *Shelf) notePath(key string) string {
	sum := sha256.Sum256([]byte(s.reuse.Version + "\x00" + key))
	return s.dir + hex.EncodeToString(sum[:16])
}

// File returns the name of a file in the store that may accompany a result. Write it before calling
// Put. It is evicted with the result.
func (s *Shelf) File(key string) string {
	return s.notePath(key) + "-" + strings.ToLower(sdk.NewJobID())
}

// storedNote is the content of a note's file. Taken is the time of the last recorded use.
type storedNote struct {
	Taken time.Time       `json:"taken"`
	Note  json.RawMessage `json:"note"`
}

// Put stores a result. note is encoded as JSON, and usually describes the result's File.
func (s *Shelf) Put(ctx context.Context, key string, note any) error {
	doc, err := json.Marshal(note)
	if err != nil {
		return err
	}
	return s.put(ctx, s.notePath(key), doc)
}

func (s *Shelf) put(ctx context.Context, place string, note []byte) error {
	doc, err := json.Marshal(storedNote{time.Now(), note})
	if err != nil {
		return err
	}
	return s.write(ctx, place, doc)
}

func (s *Shelf) write(ctx context.Context, name string, doc []byte) error {
	return store.WriteFile(ctx, s.store, name, doc, false)
}

// Get decodes a result's note into the pointer note. It returns false on a cache miss.
func (s *Shelf) Get(ctx context.Context, key string, note any) (bool, error) {
	place := s.notePath(key)
	file, err := s.store.Read(ctx, place, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer file.Close()
	doc, err := io.ReadAll(file)
	if err != nil {
		return false, err
	}
	var n storedNote
	if json.Unmarshal(doc, &n) != nil || json.Unmarshal(n.Note, note) != nil {
		// Treat a note that was torn by a power failure as a miss.
		return false, nil
	}
	if time.Since(n.Taken) > inUse/4 {
		return true, s.put(ctx, place, n.Note)
	}
	return true, nil
}

// invalidate deletes the note of the cached result that a damaged file belongs to. It does nothing
// if the file is not in a cache.
func invalidate(ctx context.Context, store Store, file string) error {
	// Find the last dash, because the cache's name may contain dashes too.
	entry, _, found := strings.CutLast(file, "-")
	if !found || !strings.HasPrefix(file, mapreduce.CacheDir) || !mapreduce.IsOwnFile(entry) {
		return nil
	}
	return store.Remove(ctx, entry)
}

// cacheEntry describes the files of one cached result.
type cacheEntry struct {
	files []string
	bytes int64
	taken time.Time
}

// sweepShelves evicts expired and excess results from every cache in the store.
func sweepShelves(ctx context.Context, store Store, now time.Time) error {
	var dir string
	results := map[string]*cacheEntry{}
	for e, err := range store.List(ctx, mapreduce.CacheDir) {
		if err != nil {
			return err
		}
		if !mapreduce.IsOwnFile(e.Name) {
			continue
		}
		at := strings.LastIndexByte(e.Name, '/') + 1
		if e.Name[:at] != dir {
			if err := sweepShelf(ctx, store, dir, results, now); err != nil {
				return err
			}
			dir = e.Name[:at]
			clear(results)
		}
		if e.Name[at:] == settingsFile {
			continue
		}
		key, _, _ := strings.Cut(e.Name[at:], "-")
		r := results[key]
		if r == nil {
			r = new(cacheEntry)
			results[key] = r
		}
		r.files = append(r.files, e.Name)
		r.bytes += e.Size
		if e.Changed.After(r.taken) {
			r.taken = e.Changed
		}
	}
	return sweepShelf(ctx, store, dir, results, now)
}

func sweepShelf(ctx context.Context, store Store, dir string, results map[string]*cacheEntry, now time.Time) error {
	if len(results) == 0 {
		return nil
	}
	stay := Reuse{Age: shelfAge, Bytes: shelfBytes}
	if file, err := store.Read(ctx, dir+settingsFile, 0, -1); err == nil {
		var set Reuse
		// Keep the defaults if a power failure has torn the file.
		if json.NewDecoder(file).Decode(&set) == nil {
			stay = set
		}
		_ = file.Close()
	}
	var all []*cacheEntry
	for _, r := range results {
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *cacheEntry) int { return b.taken.Compare(a.taken) })
	var total int64
	for _, r := range all {
		total += r.bytes
		unused := now.Sub(r.taken)
		if unused < inUse || (unused < stay.Age && total <= stay.Bytes) {
			continue
		}
		// The note sorts first, so no job finds a result that is partly deleted.
		for _, name := range r.files {
			if err := store.Remove(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}
