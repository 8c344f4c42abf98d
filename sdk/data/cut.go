package data

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/data/internal/text"
)

// maxSampledFiles is how many files of an input, the most recently modified ones, may grow during a
// job. It is limited because the plan task reads a sample of each while all workers wait.
const maxSampledFiles = 4096

// stampsOf records the versions of an input's files.
func stampsOf(in Input, files []Entry) []*stamp {
	stamps, order := make([]*stamp, len(files)), make([]int, len(files))
	for i, f := range files {
		stamps[i], order[i] = stampOf(f), i
	}
	if !isText(in.Format) && in.Format != "files" || strings.Contains(in.Pattern, "://") {
		return stamps
	}
	slices.SortStableFunc(order, func(a, b int) int { return files[b].Changed.Compare(files[a].Changed) })
	for _, i := range order[:min(len(order), maxSampledFiles)] {
		// If the file cannot be opened, the map task reports the error.
		if file, err := os.Open(files[i].Name); err == nil {
			stamps[i].Sample = sampleOf(file, files[i].Size)
			_ = file.Close()
		}
	}
	return stamps
}

// cutFile divides a file into ranges of about size bytes. It reads a CSV file to find the row
// boundaries. If numbered is set, it reads any text file and records line numbers, so that no task
// has to count the lines before its range.
func cutFile(ctx context.Context, whole piece, size int64, numbered bool) (ranges []text.Range, err error) {
	if isText(whole.Format) {
		r, err := open(ctx, &whole)
		if err != nil {
			return nil, err
		}
		if r.text.Whole() || numbered || baseFormat(whole.Format) == "csv" {
			cutter := r.Rows.(interface {
				Cut(size int64) ([]text.Range, error)
			})
			if ranges, err = cutter.Cut(size); err != nil {
				err = r.broken(err)
			}
		}
		if err = r.finish(err); err != nil || ranges != nil {
			return ranges, err
		}
	}
	for at := int64(0); at < whole.Size; at += size {
		ranges = append(ranges, text.Range{From: at, To: min(at+size, whole.Size)})
	}
	return ranges, nil
}

// cuttable reports whether a piece can be read from any offset.
func cuttable(ctx context.Context, p *piece) bool {
	if !isText(p.Format) || baseFormat(p.Format) == "csv" {
		return false
	}
	in, err := openInput(ctx, p)
	if err != nil {
		return false // reading the piece reports it
	}
	defer in.close()
	ok, _ := text.Splittable(in, p.Options.internal())
	return ok
}
