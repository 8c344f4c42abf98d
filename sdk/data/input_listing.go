package data

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
)

// Listed returns a copy of the source that stands for the files that match its patterns now, on
// this machine. Otherwise a worker expands the patterns. A job fails if a worker lacks one of these
// files, or has another version of it.
//
// A worker's copy with another modification time counts as the same version if its content is
// equal. That needs a hash, for which Listed reads the local files of each input that fits in a
// total of hashLimit.
func (s Source[In]) Listed(ctx context.Context, hashLimit int64) (_ Source[In], err error) {
	s.Inputs, err = withListings(ctx, s.Inputs, hashLimit)
	return s, err
}

// listing has the files of an input.
type listing struct {
	Files   []listedFile `json:"files"`
	Ignored int          `json:"ignored,omitempty"`
	lists   partLists
}

// listedFile is one version of an input file.
type listedFile struct {
	Name  []byte `json:"name"` // bytes, because JSON alters strings that are not valid UTF-8
	Stamp *stamp `json:"stamp"`
}

// maxListingBytes limits a decompressed listing, which is enough for millions of files.
const maxListingBytes = 1 << 30

//go:noinline
func withListings(ctx context.Context, inputs []Input, hashLimit int64) ([]Input, error) {
	inputs = slices.Clone(inputs)
	for i := range inputs {
		if inputs[i].Pattern == "" || inputs[i].Pattern == tablePlaceholder {
			continue
		}
		files, err := inputs[i].list(ctx)
		if err != nil {
			return nil, err
		}
		if cost := files.readCost(); cost <= hashLimit && !strings.Contains(inputs[i].Pattern, "://") {
			hashLimit -= cost
			for _, f := range files.Files {
				f.Stamp.Hash = f.hash(ctx)
			}
		}
		var doc bytes.Buffer
		compressed := gzip.NewWriter(&doc)
		if err := errors.Join(json.NewEncoder(compressed).Encode(files), compressed.Close()); err != nil {
			return nil, err
		}
		inputs[i].Listing = base64.StdEncoding.EncodeToString(doc.Bytes())
	}
	return inputs, context.Cause(ctx)
}

// readCost returns the cost of reading all files, in bytes.
func (l listing) readCost() (cost int64) {
	for _, f := range l.Files {
		cost += f.Stamp.Size + pieceWeight
	}
	return cost
}

// hash returns the contentHash of the listed version, or "" if that cannot be read here. Workers
// may still be able to read it.
func (f listedFile) hash(ctx context.Context) string {
	file, err := os.Open(string(f.Name))
	if err != nil {
		return ""
	}
	defer file.Close()
	hash, _ := contentHash(ctx, file, f.Stamp.Size)
	if info, err := file.Stat(); err != nil || !f.Stamp.same(info.Size(), info.ModTime()) {
		return ""
	}
	return hash
}

// list returns the files of an input that has a pattern.
func (in *Input) list(ctx context.Context) (l listing, err error) {
	if in.Listing != "" {
		doc, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(in.Listing)))
		if err == nil {
			err = json.NewDecoder(io.LimitReader(doc, maxListingBytes)).Decode(&l)
		}
		if err == nil && slices.ContainsFunc(l.Files, func(f listedFile) bool { return f.Stamp == nil }) {
			err = errors.New("a file has no stamp")
		}
		if err != nil {
			return l, sdk.Permanent(fmt.Errorf("the listing of %s is damaged: %w", in.Pattern, err))
		}
		return l, nil
	}
	if l, err = in.listConsistently(ctx); err != nil {
		return l, err
	}
	return l, l.checkComplete(ctx, in.Pattern)
}

// listConsistently lists the files so that all parts are of complete exports. A listing takes time,
// in which an export may begin or end. So it looks for markers between two listings, whose parts
// must be the same. From then on, the stamps detect a replaced file.
func (in *Input) listConsistently(ctx context.Context) (listing, error) {
	const attempts = 5
	l, err := in.listOnce(ctx)
	before := l.parts()
	if err != nil || len(before) == 0 {
		return l, err
	}
	for range attempts {
		paths := make([]string, len(before))
		for i, f := range before {
			paths[i] = string(f.Name)
		}
		if err := export.CheckMarkers(ctx, paths); err != nil {
			return listing{}, err
		}
		l, err = in.listOnce(ctx)
		after := l.parts()
		if err != nil || slices.EqualFunc(before, after, listedFile.isSame) {
			return l, err
		}
		before = after
	}
	return listing{}, fmt.Errorf("the part files of %s keep changing while they are listed", in.Pattern)
}

func isPart(path string) bool { return export.MarkerOf(filepath.ToSlash(path)) != "" }

// parts returns the files that are named like those of an export.
func (l listing) parts() (parts []listedFile) {
	for _, f := range l.Files {
		if isPart(string(f.Name)) {
			parts = append(parts, f)
		}
	}
	return parts
}

// isSame reports whether a later listing has the same file, which may have grown.
func (f listedFile) isSame(later listedFile) bool {
	sameIdentity := f.Stamp.Identity != "" && f.Stamp.Identity == later.Stamp.Identity
	return bytes.Equal(f.Name, later.Name) && (sameIdentity || *f.Stamp == *later.Stamp)
}

func (in *Input) listOnce(ctx context.Context) (l listing, _ error) {
	l.lists = partLists{}
	found, ignored, err := find(ctx, in.Pattern, l.lists)
	l.Ignored = ignored
	for i, stamp := range stampsOf(*in, found) {
		l.Files = append(l.Files, listedFile{[]byte(found[i].Name), stamp})
	}
	return l, err
}

// maxSampledFiles is how many files of an input, the most recently modified ones, may grow during a
// job. It is limited because the plan task reads a sample of each while all workers wait.
const maxSampledFiles = 4096

// stampsOf records the versions of an input's files.
func stampsOf(in Input, files []Entry) []*stamp {
	stamps, order := make([]*stamp, len(files)), make([]int, len(files))
	for i, f := range files {
		stamps[i], order[i] = stampOf(f), i
	}
	if (!isText(in.Format) && in.Format != "files") || strings.Contains(in.Pattern, "://") {
		return stamps
	}
	slices.SortStableFunc(order, func(a, b int) int { return files[b].Changed.Compare(files[a].Changed) })
	for _, i := range order[:min(len(order), maxSampledFiles)] {
		// If the file cannot be opened, the map task reports the error.
		if file, err := os.Open(files[i].Name); err == nil {
			stamps[i].Sample = sampleOf(file, files[i].Size)
			if isPart(files[i].Name) {
				stamps[i].Identity = export.Identity(file)
			}
			_ = file.Close()
		}
	}
	return stamps
}
