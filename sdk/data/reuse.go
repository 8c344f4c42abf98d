package data

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
)

// reuseSplit returns the cached run of a split with the same content, or else maps the split and
// caches the run.
func (p *program) reuseSplit(ctx context.Context, store Store, s split) (run, error) {
	_, meter := newMeter(ctx)
	pieces, err := s.pieces(ctx, store, p.input)
	if err != nil {
		return run{}, err
	}
	key, err := p.cacheKey(ctx, store, s, pieces)
	if err != nil {
		return run{}, err
	}
	shelf := newShelf(store, p.name, *p.reuse)
	var kept cachedRun
	if found, err := shelf.Get(ctx, key, &kept); err != nil {
		return run{}, err
	} else if found {
		// Count the cached records as if they had been mapped, so that the job's totals do not
		// depend on the cache.
		stats, err := meter.splitStats(ctx, s, pieces, Counters{
			RecordsRead: kept.Records, RecordsEmitted: kept.Emitted, User: kept.User,
			LinesIgnored: kept.Ignored, Noticed: kept.Noticed, Unfilled: kept.Unfilled,
		})
		stats.Readings = kept.Readings
		return run{
			Split: s, Part: kept.Part, Reused: true, Tally: recordCounts{Records: kept.Records}, Stats: stats,
			Dropped: droppedByCached(s.Work.Bad, pieces, kept.Records), RowTypes: codec.TypesOf(p.runKeys(), p.values),
			Unfilled: kept.Files,
		}, err
	}
	r, err := p.runSplit(ctx, store, s, shelf.File(key))
	// Do not cache a run with bad records: a later job must report them again, and may allow fewer.
	if err == nil && r.Tally.Skipped == 0 && unchanged(ctx, pieces) {
		c := r.Stats.Counters
		err = shelf.Put(ctx, key, cachedRun{
			Part: r.Part, Records: r.Tally.Records, Emitted: c.RecordsEmitted, User: c.User,
			Ignored: c.LinesIgnored, Noticed: c.Noticed, Unfilled: c.Unfilled, Readings: r.Stats.Readings,
			Files: r.Unfilled,
		})
	}
	return r, err
}

// cachedRun describes a run in the cache.
type cachedRun struct {
	Part    Part             `json:"part"`
	Records int64            `json:"records"`
	Emitted int64            `json:"emitted,omitempty"`
	User    map[string]int64 `json:"counters,omitempty"`
	Ignored int64            `json:"ignored,omitempty"`

	Noticed  map[string]int64    `json:"noticed,omitempty"`
	Unfilled map[string][]string `json:"unfilled,omitempty"`
	Readings []mapreduce.Reading `json:"readings,omitempty"`
	Files    unfilledFiles       `json:"unfilled_files,omitempty"`
}

// readersVersion is part of every cache key. Change it when the readers produce different records
// from the same input, so that cached results are recomputed.
const readersVersion = "readers 4"

// unchanged reports whether the files that a mapper has opened by itself are those that were
// hashed. Readers verify all other inputs.
func unchanged(ctx context.Context, pieces []piece) bool {
	for _, p := range pieces {
		if p.Format == "files" {
			now, err := findAny(ctx, p.Path, nil)
			if err != nil || p.Stamp == nil || len(now) != 1 || !p.Stamp.same(now[0].Size, now[0].Changed) || p.Stamp.ETag != now[0].ETag {
				return false
			}
		}
	}
	return true
}

// cacheKey hashes everything that a split's run depends on, except for the version of the code.
func (p *program) cacheKey(ctx context.Context, store Store, s split, pieces []piece) (string, error) {
	d, err := s.Work.partitioner(ctx, store)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	to := bufio.NewWriterSize(sum, 64<<10)
	fmt.Fprintln(to, readersVersion, d.Buckets, p.input, p.keys.Type, p.values.Type,
		p.combines(), codec.TypesOf(p.runKeys(), p.values), s.Work.Order)
	if s.Work.ParamsHash != "" {
		fmt.Fprintln(to, s.Work.ParamsHash)
	} else if s.Work.Params.isSet() {
		var params json.RawMessage
		if err := s.Work.Params.read(ctx, store, &params); err != nil {
			return "", err
		}
		fmt.Fprintf(to, "%s\n", params)
	}
	for _, bound := range d.Bounds {
		fmt.Fprintf(to, "%x ", bound)
	}
	for i := range pieces {
		if err := pieces[i].hash(ctx, to); err != nil {
			return "", err
		}
	}
	if err := to.Flush(); err != nil {
		return "", err
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// hash writes everything that a mapper can observe of the piece to the hash.
func (p *piece) hash(ctx context.Context, to *bufio.Writer) error {
	fmt.Fprintf(to, "\n%s %d %s ", p.Format, p.Side, p.Options.identity())
	switch {
	case p.Format == "list":
		return json.NewEncoder(to).Encode(p.Items)
	case p.Part != nil:
		fmt.Fprintf(to, "%q %q %q ", p.Part.Keys, p.Part.Values, p.RowTypes)
	default:
		fmt.Fprintf(to, "%q ", p.Path) // for InputFile and Hive-style directories
	}
	if p.Format == "files" {
		in, err := openInput(ctx, p)
		if err != nil {
			return err
		}
		err = hashBytes(in, to)
		return cmp.Or(in.verify(), err, in.close())
	}
	r, err := open(ctx, p)
	if err != nil {
		return err
	}
	switch {
	// Hashing the file's bytes is cheaper than decompressing it.
	case r.text != nil && r.text.Whole():
		fmt.Fprint(to, p.From, " ")
		err = hashBytes(r.input, to)
	case r.text == nil && p.Part == nil:
		fmt.Fprint(to, p.From, p.Size, " ")
		err = hashFormatted(ctx, r, to)
	default:
		err = hashRecords(r, to)
	}
	return r.finish(err)
}

// hashFormatted hashes a piece in a registered format. Only the format knows where its row groups
// end. If it does not tell, the piece depends on the whole file.
func hashFormatted(ctx context.Context, r *reader, to *bufio.Writer) error {
	in := r.input
	if rows, ok := r.Rows.(format.Hashable); ok {
		return rows.WriteContent(to)
	}
	if in.local == nil {
		fmt.Fprint(to, in.stamp.Size, in.stamp.Changed, " ", in.stamp.ETag)
		return nil
	}
	hash, err := copyHashes.of(ctx, in.local, Entry{Size: in.Size(), Changed: time.Unix(0, in.stamp.Changed)})
	fmt.Fprint(to, hash)
	return err
}

func hashBytes(in *input, to *bufio.Writer) error {
	stream := in.Stream(0, in.Size())
	defer stream.Close()
	_, err := io.CopyN(to, stream, in.Size())
	return err
}

// hashRecords hashes a piece's records. Its bytes would not do, because the last line may end after
// the piece, and the bytes of a table depend on the names of its files.
func hashRecords(r *reader, to *bufio.Writer) error {
	if csv, ok := r.Rows.(*textformat.CSV); ok {
		_, _ = to.WriteString(csv.Dialect())
	}
	add := func(b []byte) {
		_, _ = to.Write(binary.AppendUvarint(to.AvailableBuffer(), uint64(len(b))))
		_, _ = to.Write(b)
	}
	for {
		if more, err := r.Next(); err != nil {
			return r.broken(err)
		} else if !more {
			return nil
		}
		if r.text != nil {
			add(r.text.Raw())
		} else {
			add(r.Rows.(*tableRows).row.Record)
		}
	}
}
