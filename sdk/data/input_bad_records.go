package data

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// recordCounts counts the records that a split or a job has read and skipped.
type recordCounts struct {
	Records int64  `json:"records,omitempty"`
	Skipped int64  `json:"skipped,omitempty"`
	File    string `json:"file,omitempty"` // lists the skipped ones
}

// skippedRecord is one line of recordCounts.File.
type skippedRecord struct {
	File   string `json:"file"`
	Line   int64  `json:"line,omitempty"`
	Row    int64  `json:"row,omitempty"`
	Column string `json:"column,omitempty"`
	Reason string `json:"reason"`
	Record string `json:"record,omitempty"`
	Raw    []byte `json:"raw,omitempty"` // Record, if it is not UTF-8
}

// maxSkippedText is how many bytes of a skipped record are saved.
const maxSkippedText = 64 << 10

// skipper writes the bad records of a split to the store.
type skipper struct {
	recordCounts
	store Store
	name  string
	limit BadRecords
	file  Writer
	to    *bufio.Writer
}

// skip records that the reader's current record is bad. It returns an error if the job may not skip
// it.
func (s *skipper) skip(ctx context.Context, r *reader, cause error) (err error) {
	var bad *format.BadRecord
	if !errors.As(cause, &bad) {
		return r.broken(cause)
	}
	if s.limit == (BadRecords{}) {
		if errors.As(cause, new(format.Misread)) { // the record is probably good, and skipping would lose it
			return r.broken(cause)
		}
		return fmt.Errorf("%w (SkipBad skips such records)", r.broken(cause))
	}
	s.Skipped++
	if s.limit.Max > 0 && s.Skipped > s.limit.Max {
		return fmt.Errorf("more than %d bad records: %w", s.limit.Max, r.broken(cause))
	}
	if s.store == nil {
		// This task is only sampling. The map tasks will report the record.
		return nil
	}
	record := skippedRecord{File: r.piece.Path, Column: bad.Column, Reason: bad.Err.Error()}
	if r.text != nil {
		raw := r.text.Raw()
		record.Record = string(raw[:min(len(raw), maxSkippedText)])
		record.Raw = rawName(record.Record)
		if record.Line, err = r.text.Line(math.MaxInt64); err != nil {
			return err
		}
	} else if numbered, ok := r.Rows.(format.Numbered); ok {
		record.Row = numbered.Row()
	} else if r.piece.Part != nil {
		record.Reason = r.location(0) + ": " + record.Reason
	} else if r.list != nil {
		item := r.piece.Items[r.n-1]
		record.Record = string(item[:min(len(item), maxSkippedText)])
	}
	if s.file == nil {
		file, err := s.store.Create(ctx, s.name)
		if err != nil {
			return fmt.Errorf("write to the store: %w", err)
		}
		s.file, s.to = file, bufio.NewWriter(file)
		s.File = s.name
	}
	return json.NewEncoder(s.to).Encode(record)
}

func (s *skipper) commit() error {
	if s.file == nil {
		return nil
	}
	if err := s.to.Flush(); err != nil {
		return err
	}
	return s.file.Commit(true)
}

func (s *skipper) abort() {
	if s.file != nil {
		s.file.Abort()
	}
}

// carrySkipped copies the bad records of the tables that the job reads, so that the last table of a
// chain lists all of them, even after the others have expired.
func (pl *planner) carrySkipped(ctx context.Context) error {
	// The name is that of a split after the last.
	file := &lazyFile{ctx: ctx, store: pl.store, name: pl.work.temporary("skipped-%d-%x", math.MaxInt32, sdk.Fence(ctx))}
	defer file.abort()
	copied := map[string]bool{} // a table may be both sides of a join
	for _, in := range pl.source.Inputs {
		t := in.Table
		if t == nil || t.Skipped == 0 || copied[t.SkippedFile] {
			continue
		}
		copied[t.SkippedFile] = true
		blobs, err := Open(t.Store)
		if err == nil {
			_, err = copyFrom(ctx, file, blobs, strings.TrimPrefix(t.SkippedFile, store.PathIn(t.Store, "")))
		}
		if err != nil {
			return t.unreadable(err)
		}
		pl.work.Carried.Skipped += t.Skipped
	}
	if len(copied) == 0 {
		return nil
	}
	pl.work.Carried.File = file.name
	return file.commit(true)
}

// gatherSkipped concatenates the carried bad records and those of all runs into a file with the given
// name. It enforces the job's limit, which applies only to the latter.
func gatherSkipped(
	ctx context.Context, blobs Store, w workspace, runs []run, name string,
) (all recordCounts, err error) {
	limit := w.Bad
	var files []string
	if w.Carried.Skipped > 0 {
		files = append(files, w.Carried.File)
	}
	for _, r := range runs {
		all.Records += r.Tally.Records
		all.Skipped += r.Tally.Skipped
		if r.Tally.Skipped > 0 {
			// A worker of release 0.2 may have dropped the limit from w.
			limit, files = cmp.Or(limit, r.Split.Work.Bad), append(files, r.Tally.File)
		}
	}
	if len(files) == 0 {
		return recordCounts{}, nil
	}
	all.File = name
	if err = concatenate(ctx, blobs, name, files); errors.Is(err, fs.ErrNotExist) && exists(ctx, blobs, name) == nil {
		err = nil // an earlier attempt has written it, and deleted the temporary files
	}
	if err != nil {
		return all, err
	}
	exceedsMax := limit.Max > 0 && all.Skipped > limit.Max
	exceedsShare := limit.Share > 0 && float64(all.Skipped)/float64(all.Records) > limit.Share
	if exceedsMax || exceedsShare {
		return all, sdk.Permanent(fmt.Errorf("%d of %d records are bad, more than SkipBad allows: %s lists them",
			all.Skipped, all.Records, store.PathIn(w.Store, all.File)))
	}
	all.Skipped += w.Carried.Skipped
	return all, nil
}

func concatenate(ctx context.Context, store Store, name string, files []string) error {
	to, err := store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer to.Abort()
	for _, file := range files {
		if _, err := copyFrom(ctx, to, store, file); err != nil {
			return err
		}
	}
	return to.Commit(true)
}

func copyFrom(ctx context.Context, to io.Writer, store Store, name string) (int64, error) {
	from, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return 0, err
	}
	defer from.Close()
	return io.Copy(to, from)
}
