package data

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/storefiles"
)

// successMarker is an empty file that marks the output as complete. Hadoop and Spark use the same
// name.
const successMarker = "_SUCCESS"

// skippedName is the output file that lists bad records. Glob patterns skip it, like _SUCCESS.
const skippedName = "_skipped.jsonl"

// parallelWrites is how many files Table.Write writes at once.
const parallelWrites = 4

// Write exports the table to a directory or to s3://bucket/prefix, as one file per partition:
// part-00000.csv and so on. Each file is in key order, and the files of a [Sort] are in order too.
// An empty table produces one file without rows. [Reduction.Written] does the same on the workers.
//
// Each file appears atomically, and _SUCCESS appears last. The files replace the directory's
// existing partition files of this layout, so Write is idempotent, but concurrent writes of
// different tables need different directories. The files belong to the caller and outlive the job.
func (t Table[K, V]) Write(ctx context.Context, folder string, layout Layout) ([]File, error) {
	return newOutput[K, V](layout).writeAll(ctx, t.Stored, folder)
}

func (o *output) writeAll(ctx context.Context, t Stored, folder string) ([]File, error) {
	parts, err := o.begin(ctx, t, absolute(folder))
	if err != nil {
		return nil, err
	}
	files := make([]File, len(parts))
	all, writing := errgroup.WithContext(ctx)
	all.SetLimit(parallelWrites)
	for i := range parts {
		all.Go(func() (err error) {
			files[i], err = o.write(writing, parts[i])
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return o.end(ctx, sdk.Pair[[]File, string]{First: files, Second: parts[0].Folder})
}

// Route is a [Source] with an output directory.
type Route[In any] struct {
	From Source[In] `json:"from"`
	To   string     `json:"to"`
}

// To returns the input for a workflow from [Reduction.Written]. folder is s3://bucket/prefix, or a
// directory that is resolved relative to the submitter's working directory and that all workers can
// reach under the same path.
func (s Source[In]) To(folder string) Route[In] { return Route[In]{s, absolute(folder)} }

// Written declares a workflow that runs the MapReduce and exports the result like [Table.Write],
// with one task per partition. Its name is the MapReduce's name plus the layout, such as words.csv.
// It panics on invalid arguments, like sdk.NewWorkflow.
func (r *Reduction[In, K, V, Out]) Written(layout Layout) *sdk.Workflow[Route[In], []File] {
	if err := layout.check(); err != nil {
		panic("data: " + r.Name() + ": " + err.Error())
	}
	name, o := r.Name()+"."+string(layout), newOutput[K, Out](layout)
	return sdk.NewWorkflow(name, func(in sdk.Ref[Route[In]]) sdk.Ref[[]File] {
		folder := sdk.Pick(in, func(r *Route[In]) *string { return &r.To })
		table := sdk.Then(sdk.Pick(in, func(r *Route[In]) *Source[In] { return &r.From }), r.Workflow)
		begin := sdk.NewTask(name+".begin", func(ctx context.Context, in sdk.Pair[Table[K, Out], string]) ([]partition, error) {
			return o.begin(ctx, in.First.Stored, in.Second)
		})
		return o.addSteps(name, sdk.Then(sdk.Zip(table, folder), begin, sdk.StepName("begin")), folder)
	}, withRetry(r.options)...)
}

// addSteps adds the "write" and "end" steps to the workflow with the given name.
//
//go:noinline
func (o *output) addSteps(name string, parts sdk.Ref[[]partition], folder sdk.Ref[string]) sdk.Ref[[]File] {
	files := sdk.Each(parts, sdk.NewTask(name+".write", o.write), sdk.StepName("write"))
	end := sdk.NewTask(name+".end", func(ctx context.Context, in sdk.Pair[[]File, string]) ([]File, error) {
		machine := machineOf(in.Second)
		for i := range in.First {
			in.First[i].Machine = machine
		}
		return o.end(ctx, in)
	})
	return sdk.Then(sdk.Zip(files, folder), end, sdk.StepName("end"))
}

// output exports a table to files in three steps: begin, write for each partition, and end.
type output struct {
	layout       Layout
	row          reflect.Type // Row[K, V]
	keys, values *untypedCodec
}

func newOutput[K comparable, V any](layout Layout) *output {
	return &output{layout, reflect.TypeFor[Row[K, V]](), keyCodec[K]().untyped, valueCodec[V]().untyped}
}

// partition is the input of a task that writes a file.
type partition struct {
	Store string `json:"store"`
	// Parts has one element, or none for an empty table.
	Parts   []Part       `json:"parts"`
	Ordered bool         `json:"ordered,omitempty"`
	Folder  string       `json:"folder"`
	Name    string       `json:"name"`
	Skipped recordCounts `json:"skipped,omitzero"` // set for the copy of the bad records
	// Lines is set for the table of a streaming job.
	Lines bool `json:"lines,omitempty"`
}

func pathIn(folder, name string) string { return strings.TrimSuffix(folder, "/") + "/" + name }

// begin validates the destination, removes its success marker, and lists the files to write.
func (o *output) begin(ctx context.Context, t Stored, folder string) ([]partition, error) {
	if folder == "" {
		return nil, sdk.Permanent(errors.New("no folder was given for the output"))
	}
	store, err := openStore(folder)
	if err == nil && (t.ValueType != lineType || compressors[o.layout] == nil) {
		err = o.layout.check()
	}
	if err != nil {
		return nil, invalidStore(err)
	}
	if err := t.checkOutput(ctx, folder, o.layout); err != nil {
		return nil, err
	}
	parts := make([]partition, max(1, len(t.Parts)))
	for i := range parts {
		parts[i] = partition{
			Store:   t.Store,
			Parts:   t.Parts[i:min(i+1, len(t.Parts))],
			Ordered: t.Ordered,
			Folder:  folder,
			Name:    fmt.Sprintf("part-%05d.%s", i, o.layout),
			Lines:   t.ValueType == lineType,
		}
	}
	if t.Skipped > 0 {
		skipped := recordCounts{Skipped: t.Skipped, File: strings.TrimPrefix(t.SkippedFile, pathIn(t.Store, ""))}
		parts = append(parts, partition{Store: t.Store, Folder: folder, Name: skippedName, Skipped: skipped})
	}
	return parts, cmp.Or(store.Remove(ctx, successMarker), store.Remove(ctx, skippedName))
}

func (o *output) write(ctx context.Context, p partition) (File, error) {
	store, err := openStore(p.Folder)
	if err != nil {
		return File{}, err
	}
	path := pathIn(p.Folder, p.Name)
	file, err := createDurable(ctx, store, p.Name)
	if err != nil {
		return File{}, fmt.Errorf("write %s: %w", path, err)
	}
	defer file.Abort()
	if p.Skipped.Skipped > 0 {
		return copySkipped(ctx, p, file)
	}
	counted := &countedWriter{ctx: ctx, to: file}
	if p.Lines && (o.layout == AsLines || compressors[o.layout] != nil) { // nothing needs decoding
		if err = o.writeLines(ctx, p, counted); err == nil {
			err = file.Commit(true)
		}
		if err != nil {
			return File{}, fmt.Errorf("write %s: %w", path, err)
		}
		return newFile(path, counted.size), nil
	}
	to := bufio.NewWriterSize(counted, 256<<10)
	row := reflect.New(o.row).Elem()
	key, value := row.Field(0).Addr().UnsafePointer(), row.Field(1).Addr().UnsafePointer()
	rows, err := rowWriter(to, o.layout, o.row)
	if err != nil {
		return File{}, sdk.Permanent(fmt.Errorf("write %s: %w", path, err))
	}
	keys, values := o.keys, o.values
	if o.layout.hasCells() { // their writers keep nothing of a row
		keys, values = keys.borrowing(), values.borrowing()
	}
	t := Stored{Store: p.Store, Parts: p.Parts, Ordered: p.Ordered}
	for c, err := range t.records(ctx, adapterOf(o.keys, o.values)) {
		if err == nil {
			err = cmp.Or(keys.read(c.Key, key), values.read(c.Value, value))
		}
		if err != nil {
			return File{}, t.unreadable(err)
		}
		if err := rows.Write(row); counted.err != nil {
			break
		} else if err != nil {
			return File{}, sdk.Permanent(fmt.Errorf("write %s: the row of key %.100q: %w", path, fmt.Sprint(row.Field(0).Interface()), err))
		}
	}
	if err = cmp.Or(rows.Close(), to.Flush()); err == nil {
		err = file.Commit(true)
	}
	if err != nil {
		return File{}, fmt.Errorf("write %s: %w", path, err)
	}
	return newFile(path, counted.size), nil
}

// compressors has the compressed layouts of a streaming job's table.
var compressors = map[Layout]func(io.Writer) (io.WriteCloser, error){
	AsLines + ".gz": func(to io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(to), nil },
	AsLines + ".zst": func(to io.Writer) (io.WriteCloser, error) {
		return zstd.NewWriter(to, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true))
	},
}

// replaces returns a regular expression for the extensions of the part files that an export in this
// layout replaces or deletes.
func (l Layout) replaces() string {
	if compressors[l] != nil {
		return `\.txt(\.gz|\.zst)?`
	}
	return regexp.QuoteMeta("." + string(l))
}

// writeLines writes a partition of a streaming job.
func (o *output) writeLines(ctx context.Context, p partition, to io.Writer) error {
	lines := Stored{Store: p.Store, Parts: p.Parts, Ordered: true, KeyType: o.keys.typeName(), ValueType: lineType}
	if o.layout == AsLines {
		return lines.Print(ctx, to, AsLines, -1)
	}
	compressed, err := compressors[o.layout](to)
	if err != nil {
		return err
	}
	return errors.Join(lines.Print(ctx, compressed, AsLines, -1), compressed.Close())
}

func copySkipped(ctx context.Context, p partition, to Writer) (File, error) {
	file := newFile(pathIn(p.Folder, p.Name), 0)
	file.Skipped = p.Skipped.Skipped
	store, err := openStore(p.Store)
	if err == nil {
		file.Size, err = copyFrom(ctx, to, store, p.Skipped.File)
	}
	if err != nil {
		return File{}, fmt.Errorf("write %s: %w", file.Path, err)
	}
	return file, to.Commit(true)
}

// countedWriter counts the bytes written and fails once ctx is done. It records the error, so that
// a failure of the store can be told from a row that cannot be encoded.
type countedWriter struct {
	ctx  context.Context
	to   Writer
	size int64
	err  error
}

func (w *countedWriter) Write(b []byte) (n int, _ error) {
	if w.err = context.Cause(w.ctx); w.err == nil {
		n, w.err = w.to.Write(b)
	}
	w.size += int64(n)
	return n, w.err
}

// end verifies that all files exist, deletes those left by an earlier table or a killed attempt,
// and writes the success marker.
func (o *output) end(ctx context.Context, in sdk.Pair[[]File, string]) ([]File, error) {
	files, folder := in.First, in.Second
	store, err := openStore(folder)
	if err != nil {
		return nil, err
	}
	missing := map[string]int64{}
	for _, f := range files {
		missing[f.Path] = f.Size
	}
	part := `part-\d{5}` + o.layout.replaces()
	ours := regexp.MustCompile(`^(` + part + `|` + regexp.QuoteMeta(storefiles.TempPrefix) + part + `-\d+)$`)
	for _, prefix := range []string{"part-", storefiles.TempPrefix, skippedName} {
		for e, err := range store.List(ctx, prefix) {
			switch size, wanted := missing[pathIn(folder, e.Name)]; {
			case err != nil:
			case wanted && size == e.Size:
				delete(missing, pathIn(folder, e.Name))
			case !wanted && ours.MatchString(e.Name):
				err = store.Remove(ctx, e.Name)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("%d of %d files in %s are missing or changed: "+
			"all workers have to share this folder, and no other job may write there", len(missing), len(files), folder)
	}
	return files, write(ctx, store, successMarker, nil, true)
}

// inputsFile protects a job's input from being overwritten by its output. Writing a table replaces
// the part-NNNNN files in a directory, so the plan task lists in this file the directory and
// extension of every input with such a name, as in /srv/orders/.csv.
const inputsFile = "inputs"

var partName = regexp.MustCompile(`^part-\d{5}(\..+)$`)

// recordInputs writes inputsFile if any input, or the target of an input that is a link, is named
// like an output file.
func (w workspace) recordInputs(ctx context.Context, store Store, splits [][]piece) error {
	// Use byte slices, because JSON alters strings that are not valid UTF-8.
	var notes [][]byte
	seen, links := map[string]bool{}, 0
	for _, p := range slices.Concat(splits...) {
		names := []string{p.Path}
		if p.Stamp != nil && p.Stamp.Sample != 0 && p.From == 0 && links < maxSampledFiles {
			links++
			if _, err := os.Readlink(p.Path); err == nil {
				target, _ := filepath.EvalSymlinks(p.Path)
				names = append(names, target)
			}
		}
		for _, name := range names {
			dir, base := path.Split(filepath.ToSlash(name))
			match := partName.FindStringSubmatch(base)
			if match == nil {
				continue
			}
			if note := dir + match[1]; !seen[note] {
				seen[note], notes = true, append(notes, []byte(note))
			}
		}
	}
	if len(notes) == 0 {
		return nil
	}
	doc, err := json.Marshal(notes)
	if err != nil {
		return err
	}
	return write(ctx, store, w.Dir+inputsFile, doc, true)
}

// checkOutput returns an error if writing the table to a directory would replace its input.
func (t *Stored) checkOutput(ctx context.Context, folder string, layout Layout) error {
	if t.Dir == "" {
		return nil
	}
	store, err := openStore(t.Store)
	if err != nil {
		return err
	}
	file, err := store.Read(ctx, t.Dir+inputsFile, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	var notes [][]byte
	if err := json.NewDecoder(file).Decode(&notes); err != nil {
		return fmt.Errorf("read %s: %w", t.Dir+inputsFile, err)
	}
	target, _ := os.Stat(folder)
	replaced := regexp.MustCompile(`^` + layout.replaces() + `$`)
	for _, note := range notes {
		dir, extension := path.Split(string(note))
		dir = strings.TrimSuffix(dir, "/")
		if !replaced.MatchString(extension) {
			continue
		}
		if source, _ := os.Stat(dir); dir == strings.TrimSuffix(folder, "/") || os.SameFile(source, target) {
			return sdk.Permanent(fmt.Errorf("the output would replace the job's input %s/part-*%s: "+
				"write to another directory", dir, extension))
		}
	}
	return nil
}
