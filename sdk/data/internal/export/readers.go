package export

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Two kinds of hidden file tell a job that the parts which it has found are not a whole export.
//
// A marker shows that an export is replacing them, or has stopped halfway.
//
// A list shows that one is missing. A request to delete an old part can reach a bucket after its
// sender has died, and after a later export has written that part again. Nothing can withdraw such a
// request. Lists are therefore emptied and never deleted: a late request could delete both.

const (
	// maxListBytes exceeds the list of 100,000 parts.
	maxListBytes = 8 << 20
	emptyList    = "[]"
)

// markersOf returns the markers that guard the parts among some files.
func markersOf(names []string) (markers []string) {
	for _, name := range names {
		if marker := MarkerOf(filepath.ToSlash(name)); marker != "" {
			markers = append(markers, marker)
		}
	}
	slices.Sort(markers)
	return slices.Compact(markers)
}

// CheckMarkers fails if an export has begun to replace any of the files, and has not finished.
func CheckMarkers(ctx context.Context, parts []string) error {
	markers := markersOf(parts)
	return store.Concurrently(len(markers), func(i int) error {
		where, name := store.SplitAddress(markers[i])
		blobs, err := store.Open(where)
		if err != nil {
			return err
		}
		if found, err := store.HasFile(ctx, blobs, name); !found {
			return err
		}
		dir, base := path.Split(markers[i])
		return sdk.Permanent(fmt.Errorf("an export to %s is running or has failed, so old and new rows may be mixed: "+
			"wait for it or run it again, or delete every %s to read the files as they are", dir, base))
	})
}

// listsOf returns the lists for the files of an export. old has the lists that they replace.
func (d Destination) listsOf(files []File, old []store.Entry) Content {
	parts := map[string][]string{}
	for _, list := range old {
		if list.Size > int64(len(emptyList)) {
			parts[list.Name] = []string{}
		}
	}
	for _, f := range files {
		if dir, base := path.Split(f.Name); f.Name != SkippedName {
			list := dir + listName(formatOf(string(d.Layout)))
			parts[list] = append(parts[list], base)
		}
	}
	names := slices.Sorted(maps.Keys(parts))
	return Content{Names: names, Write: func(i int, to io.Writer) error {
		doc, err := json.Marshal(parts[names[i]])
		if err == nil {
			_, err = to.Write(doc)
		}
		return err
	}}
}

// ReadList returns the parts that a list names, with their directory. A missing list names none.
func ReadList(ctx context.Context, blobs store.Store, list string) (parts []string, _ error) {
	file, err := blobs.Read(ctx, list, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := json.NewDecoder(io.LimitReader(file, maxListBytes)).Decode(&parts); err != nil {
		return nil, fmt.Errorf("read %s: %w", list, err)
	}
	dir, _ := path.Split(list)
	for i := range parts {
		parts[i] = dir + parts[i]
	}
	return parts, nil
}
