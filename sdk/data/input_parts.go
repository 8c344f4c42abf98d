package data

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/glob"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// partLists has the names of the hidden lists in which exports to a bucket name their parts. Package
// export says why a part may be missing.
type partLists map[string]bool

// list is Store.List, and also notes the lists of all parts that the prefix could select.
func (lists partLists) list(ctx context.Context, blobs Store, prefix string) iter.Seq2[Entry, error] {
	if lists == nil {
		return blobs.List(ctx, prefix)
	}
	return func(yield func(Entry, error) bool) {
		dir, base := path.Split(prefix)
		if base != "" && (strings.HasPrefix("part-", base) || strings.HasPrefix(base, "part-")) {
			for _, err := range lists.list(ctx, blobs, dir+export.ListPrefix) {
				if err != nil && !yield(Entry{}, err) {
					return
				}
			}
		}
		for e, err := range blobs.List(ctx, prefix) {
			if export.IsList(e.Name) {
				lists[e.Name] = true
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// checkComplete fails if the pattern would match a part that a list names, and that is gone.
func (l listing) checkComplete(ctx context.Context, pattern string) error {
	if len(l.lists) == 0 {
		return nil
	}
	address, inBucket := store.SplitAddress(pattern)
	blobs, err := Open(address)
	if err != nil {
		return err
	}
	found := map[string]bool{} // the files and their directories
	for _, f := range l.Files {
		name := strings.TrimPrefix(string(f.Name), address+"/")
		found[name] = true
		found[path.Dir(name)] = true
	}
	lists := slices.Sorted(maps.Keys(l.lists))
	return store.Concurrently(len(lists), func(i int) error {
		parts, err := export.ReadList(ctx, blobs, lists[i])
		if errors.Is(err, fs.ErrPermission) && !found[path.Dir(lists[i])] { // of another team's export
			return nil
		} else if err != nil {
			return err
		}
		parts = slices.DeleteFunc(parts, func(part string) bool { return found[part] })
		for _, part := range matching(inBucket, parts) {
			if exists, err := store.HasFile(ctx, blobs, part); err != nil {
				return err
			} else if !exists { // otherwise an export has added it since the listing
				return sdk.Permanent(fmt.Errorf("%s/%s is missing from its export: export again, "+
					"or delete %[1]s/%[3]s if the part was removed on purpose", address, part, lists[i]))
			}
		}
		return nil
	})
}

// matching returns the keys that a pattern would find in a bucket.
func matching(pattern string, keys []string) []string {
	slices.Sort(keys)
	bucket := glob.Bucket[string]{
		List: func(prefix string) iter.Seq2[string, error] {
			return func(yield func(string, error) bool) {
				for _, key := range keys {
					if strings.HasPrefix(key, prefix) && !yield(key, nil) {
						return
					}
				}
			}
		},
		Stat: func(key string) (string, int64) { return key, 1 },
	}
	found, _ := bucket.Find(pattern) // the same pattern has just been used
	return found
}
