package data

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// parallelWrites is how many files Table.Write writes at once.
const parallelWrites = 4

// Write exports the table to a directory or to s3://bucket/prefix, as one file per partition:
// part-00000.csv and so on. Each file is in key order, and the files of a [Sort] are in order too.
// An empty table produces one file without rows. [Reduction.Written] does the same on the workers.
//
// The files replace the directory's existing partition files of this layout, and _SUCCESS appears
// last. A [Source] gets the old rows, the new rows or an error, never a mixture. No part is
// replaced until every row has been encoded, so a value that the layout cannot hold changes none.
// In a bucket, a late request of an interrupted export can still change the files; Write logs a
// warning if it finds that one was interrupted.
//
// Write is idempotent, but concurrent writes of different tables need different directories: only
// export jobs take turns. The files belong to the caller and outlive the job.
func (t Table[K, V]) Write(ctx context.Context, folder string, layout Layout) ([]File, error) {
	return newOutput[K, V](layout).writeAll(ctx, t.Stored, folder)
}

// writeAll runs the steps of addSteps in this process.
func (o *output) writeAll(ctx context.Context, t Stored, folder string) ([]File, error) {
	ctx = fieldloss.Keep(ctx)
	in := exportInput{Table: t, Folder: absolute(folder)}
	owner, done := claim.OfProcess()
	defer done()
	o.process = &owner
	d, err := o.validate(ctx, in)
	if err != nil {
		return nil, err
	}
	defer func() {
		if d.Stages() { // if this fails, the next export removes the claim
			_ = d.Claim.Release(ctx)
		}
	}()
	if o.directories != nil {
		return o.writeAllDirectories(ctx, d, in)
	}
	staging, err := o.prepare(ctx, in)
	if err != nil {
		return nil, err
	}
	defer func() { // no retry will publish them
		if !d.Stages() {
			return
		}
		for _, p := range staging {
			_ = os.Remove(store.PathIn(p.Folder, p.Name))
		}
	}()
	if in.Staged, err = inParallel(ctx, staging, o.write); err != nil {
		return nil, err
	}
	parts, err := o.begin(ctx, in)
	if err != nil {
		return nil, err
	}
	ctx, untrack, err := o.trackProcess(ctx, d, o.layout.Beside(""))
	defer untrack()
	if err != nil {
		return nil, err
	}
	files, err := inParallel(ctx, parts, o.write)
	if err != nil {
		return nil, err
	}
	settings := []dividedPartition{{partition: parts[0]}}
	return o.end(ctx, endInput[partFile]{Written: files, Folder: in.Folder, Parts: settings})
}

// trackProcess gives an export without a job one intent for all its parts. It writes the intent at
// once, so that a concurrent export leaves its uploads alone. done must be called also after an
// error.
func (o *output) trackProcess(ctx context.Context, d export.Destination, scope claim.Scope,
) (_ context.Context, done func(), _ error) {
	ctx, done = d.TrackRequests(ctx, scope)
	o.sender = d.Sender
	return ctx, done, o.sender.Announce(ctx)
}

// inParallel calls write for each part. After an error it still returns the results so far.
func inParallel[P, R any](ctx context.Context, parts []P, write func(context.Context, P) (R, error)) ([]R, error) {
	results := make([]R, len(parts))
	all, writing := errgroup.WithContext(ctx)
	all.SetLimit(parallelWrites)
	for i := range parts {
		all.Go(func() (err error) {
			results[i], err = write(writing, parts[i])
			return err
		})
	}
	return results, all.Wait()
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
// Jobs with the same destination take turns. It panics on invalid arguments, like sdk.NewWorkflow.
func (r *Reduction[In, K, V, Out]) Written(layout Layout) *sdk.Workflow[Route[In], []File] {
	if err := export.Layout(layout).Check(); err != nil {
		panic("data: " + r.Name() + ": " + err.Error())
	}
	return r.exported(r.Name()+"."+string(layout), newOutput[K, Out](layout))
}

func (r *Reduction[In, K, V, Out]) exported(name string, o *output) *sdk.Workflow[Route[In], []File] {
	o.copySlow = hasCopySlow(r.Graph())
	return sdk.NewWorkflow(name, func(in sdk.Ref[Route[In]]) sdk.Ref[[]File] {
		folder := sdk.Pick(in, func(r *Route[In]) *string { return &r.To })
		table := sdk.Then(sdk.Pick(in, func(r *Route[In]) *Source[In] { return &r.From }), r.Workflow)
		return o.addSteps(name, recast[Stored](table), folder)
	}, withRetry(r.options)...)
}

// addSteps adds an export to the workflow with the given name:
//
//	prepare -> stage (each) -> begin -> write (each) -> end
//
// The first two steps write the files under hidden names, and "write" then only renames them.
// Renaming them in "end" would be simpler, but a worker of release 0.5 would not do it. This way
// the staged files are a cache, and such a worker can run any step: it writes the file again.
// The first two steps use the tasks of the next two, since it has no others. For a bucket, they
// only check that the rows can be written; see output.check.
//
//go:noinline
func (o *output) addSteps(name string, table sdk.Ref[Stored], folder sdk.Ref[string],
	fields ...sdk.Field[exportInput],
) sdk.Ref[[]File] {
	if o.directories != nil {
		return o.addDirectorySteps(name, table, folder, fields...)
	}
	inputWith := o.inputs(table, folder, fields)
	begin := ownTask(name+".begin", func(ctx context.Context, in exportInput) ([]partition, error) {
		ctx = claim.WhileActive(ctx)
		if in.Prepare {
			return o.prepare(ctx, in)
		}
		return o.begin(fieldloss.Keep(ctx), in)
	})
	write := ownTask(name+".write", func(ctx context.Context, p partition) (partFile, error) {
		return o.writeNoticing(claim.WhileActive(ctx), p)
	})
	prepare := sdk.Into(sdk.Const(folder, true), func(in *exportInput) *bool { return &in.Prepare })
	parts := sdk.Then(inputWith(prepare), begin, sdk.StepName("prepare"))
	files := sdk.Each(parts, write, sdk.StepName("stage"))
	staged := sdk.Into(files, func(in *exportInput) *[]partFile { return &in.Staged })
	parts = sdk.Then(inputWith(staged), begin, sdk.StepName("begin"))
	written := sdk.Each(parts, write, sdk.StepName("write"))
	return addEnd(name, recast[[]dividedPartition](parts), written, folder, o.end)
}

// inputs returns a function that builds the input of "prepare" or "begin" from what both have in
// common and one field of its own.
func (o *output) inputs(
	table sdk.Ref[Stored], folder sdk.Ref[string], fields []sdk.Field[exportInput],
) func(own sdk.Field[exportInput]) sdk.Ref[exportInput] {
	what := sdk.Into(table, func(in *exportInput) *Stored { return &in.Table })
	where := sdk.Into(folder, func(in *exportInput) *string { return &in.Folder })
	if o.copySlow {
		fields = append(fields, sdk.Into(sdk.Const(folder, true), func(in *exportInput) *bool { return &in.CopySlow }))
	}
	return func(own sdk.Field[exportInput]) sdk.Ref[exportInput] {
		return sdk.Join(append([]sdk.Field[exportInput]{what, where, own}, fields...)...)
	}
}

// hasCopySlow reports whether a map-reduce has sdk.CopySlow for all its steps, and so for those of
// its export. Options are opaque, so only its graph tells. Any map step but "map" will do, since
// MapWith sets the options of that one.
func hasCopySlow(graph []byte) bool {
	var g struct{ Steps []dag.Step }
	_ = json.Unmarshal(graph, &g) // the SDK has encoded it
	return slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Options.CopySlow && s.Name != "map" })
}

// output exports a table to files. Its methods are the tasks of addSteps.
type output struct {
	layout       export.Layout
	row          reflect.Type // Row[K, V], or Row[NoKey, V] if plain is set
	keys, values *codec.Codec
	plain        bool            // the keys are not written
	directories  *export.Columns // nil if all files are in the destination itself
	stated       bool            // each job states the directory that it replaces
	copySlow     bool            // the declaration has sdk.CopySlow
	process      *claim.Owner    // set if the export is not a job
	sender       *claim.Sender   // shared by all steps of a process; see trackProcess
}

func newOutput[K comparable, V any](layout Layout) *output {
	return &output{
		layout: export.Layout(layout),
		row:    reflect.TypeFor[Row[K, V]](),
		keys:   codec.ForKey[K]().Untyped,
		values: codec.ForValue[V]().Untyped,
	}
}

// exportInput is the input of the steps "prepare" and "begin". For release 0.5 it is an sdk.Pair.
type exportInput struct {
	Table   Stored     `json:"first"`
	Folder  string     `json:"second"`
	Prepare bool       `json:"prepare,omitempty" fanfold:"shapeless"`
	Staged  []partFile `json:"staged,omitempty" fanfold:"shapeless"` // by partition
	// Surveyed has the names of the files that each partition will write into directories.
	Surveyed [][]export.WrittenFile `json:"surveyed,omitempty" fanfold:"shapeless"`
	// Values and EmptyAllowed are those of a Replacement.
	Values       []string `json:"values,omitempty" fanfold:"shapeless"`
	EmptyAllowed bool     `json:"empty_allowed,omitempty" fanfold:"shapeless"`
	// CopySlow is set if the job's graph has that option, which the worker's declaration may lack.
	CopySlow bool `json:"copy_slow,omitempty" fanfold:"shapeless"`
	// Probe and Earlier are those of a exportjob.Request.
	Probe   string   `json:"probe,omitempty" fanfold:"shapeless"`
	Earlier []string `json:"earlier,omitempty" fanfold:"shapeless"`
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
	// Staged is the file under its hidden name, if the step "stage" has written it.
	Staged *File `json:"staged,omitempty" fanfold:"shapeless"`
	// Check takes the place of Parts in a check. A worker of release 0.8 thus uploads no rows, but
	// only an empty file under the hidden name, which the last step deletes.
	Check []Part `json:"check,omitempty" fanfold:"shapeless"`
	// Turn is export.Destination.Turn.
	Turn string `json:"turn,omitempty" fanfold:"shapeless"`
	// Noticed is set for the first partition, and has the notices of the step "begin".
	Noticed map[string]int64 `json:"noticed,omitempty" fanfold:"shapeless"`
	// CopySlow and Probe are those of the exportInput.
	CopySlow bool   `json:"copy_slow,omitempty" fanfold:"shapeless"`
	Probe    string `json:"probe,omitempty" fanfold:"shapeless"`
	codec.RowTypes
}

// race returns the export.Race for one attempt at writing the partition, or nil.
func (p *partition) race() *export.Race {
	if !p.CopySlow {
		return nil
	}
	return new(export.Race)
}

func (p *partition) table() *Stored {
	return &Stored{Store: p.Store, Parts: p.Parts, Ordered: p.Ordered, KeyType: p.KeyType, ValueType: p.ValueType}
}

func (o *output) open(ctx context.Context, folder, tables, turn string) (export.Destination, error) {
	store, err := Open(folder)
	own := claim.Claim{Destination: store, SkipDenied: !o.stated}
	if o.process != nil {
		own.Owner = *o.process
	} else {
		own.Owner = claim.OfTask(ctx)
	}
	return export.Destination{
		Store: store, Folder: folder, Layout: o.layout, Claim: own, Turn: turn, Stated: o.stated,
		Tables: tables, Sender: o.sender,
	}, err
}

// validate checks the arguments of an export, and opens its destination.
func (o *output) validate(ctx context.Context, in exportInput) (export.Destination, error) {
	if in.Folder == "" {
		return export.Destination{}, sdk.Permanent(errors.New("no folder was given for the output"))
	}
	d, err := o.open(ctx, in.Folder, in.Table.Store, "")
	if err == nil && (in.Table.ValueType != codec.LineType || export.Compressors[o.layout] == nil) {
		err = o.layout.Check()
	}
	if err != nil {
		return d, invalidStore(err)
	}
	return d, checkProbe(ctx, d, in.Probe)
}

// partitions lists the files to write.
func (o *output) partitions(in exportInput) []partition {
	t := in.Table
	parts := make([]partition, max(1, len(t.Parts)))
	for i := range parts {
		parts[i] = partition{
			Store:    t.Store,
			Parts:    t.Parts[i:min(i+1, len(t.Parts))],
			Ordered:  t.Ordered,
			Folder:   in.Folder,
			Name:     export.Part(i, "."+string(o.layout)),
			Lines:    t.ValueType == codec.LineType,
			RowTypes: t.types(),
		}
	}
	if t.Skipped > 0 {
		skipped := recordCounts{Skipped: t.Skipped, File: strings.TrimPrefix(t.SkippedFile, store.PathIn(t.Store, ""))}
		parts = append(parts, partition{Store: t.Store, Folder: in.Folder, Name: export.SkippedName, Skipped: skipped})
	}
	for i := range parts {
		parts[i].CopySlow = in.CopySlow
		parts[i].Probe = in.Probe
	}
	return parts
}

// start validates an export without directories. Both "prepare" and "begin" do that, because the
// graphs of release 0.5 have only the second.
func (o *output) start(ctx context.Context, in exportInput) (export.Destination, error) {
	d, err := o.validate(ctx, in)
	if err != nil {
		return d, err
	}
	if err := in.Table.checkOutput(ctx, d, ""); err != nil {
		return d, err
	}
	if o.plain { // for Written it is only a notice
		if err := d.CheckColumns(ctx, nil); err != nil {
			return d, err
		}
	}
	return d, nil
}

// prepare lists the files to stage, or for a bucket to check.
func (o *output) prepare(ctx context.Context, in exportInput) ([]partition, error) {
	d, err := o.start(ctx, in)
	// An export with a probe leaves _SUCCESS until it has the turn. Before that, a later export does
	// not wait for it, and may finish while this worker is suspended.
	if err == nil && in.Probe == "" {
		err = o.withdrawSuccess(ctx, d)
	}
	if err != nil {
		return nil, err
	}
	parts := slices.DeleteFunc(o.partitions(in), func(p partition) bool { return p.Name == export.SkippedName })
	for i := range parts {
		parts[i].Name = export.Staged(parts[i].Name, d.Claim.Owner)
	}
	if d.Stages() {
		return parts, nil
	}
	if len(in.Table.Parts) == 0 { // the layout may still reject the type of the rows
		_, err := o.check(ctx, parts[0])
		return []partition{}, err
	}
	return forCheck(parts), nil
}

// begin takes the turn, and lists the files to publish.
func (o *output) begin(ctx context.Context, in exportInput) ([]partition, error) {
	d, err := o.start(ctx, in)
	if err == nil && !d.Stages() {
		err = o.checkRemaining(ctx, in)
	}
	if err != nil {
		return nil, err
	}
	if err := o.takeTurn(ctx, d, o.layout.Beside("")); err != nil {
		return nil, fmt.Errorf("write to %s: %w", in.Folder, err)
	}
	if err := supersede(ctx, d, in); err != nil {
		return nil, err
	}
	holder := d
	holder.Turn = turnOf(d)
	ctx = holder.DuringTurn(ctx)
	parts := o.partitions(in)
	for i := range parts {
		parts[i].Turn = holder.Turn
	}
	for i := range min(len(parts), len(in.Staged)) {
		// The name is not hidden if release 0.5 has prepared.
		if d.Stages() && export.HiddenExtension(in.Staged[i].Path) != "" {
			parts[i].Staged = &in.Staged[i].File
		}
	}
	// A worker of release 0.5 writes without marking.
	if err := d.Mark(ctx, parts[0].Name); err != nil {
		return nil, fmt.Errorf("write to %s: %w", in.Folder, err)
	}
	parts[0].Noticed = fieldloss.In(ctx).Counters().Noticed
	return parts, d.Store.Remove(ctx, export.SkippedName)
}

// write checks a partition, publishes its staged file, or else writes the file.
func (o *output) write(ctx context.Context, p partition) (partFile, error) {
	if len(p.Check) > 0 {
		return o.check(ctx, p)
	}
	d, err := o.resume(ctx, p)
	if err != nil {
		return partFile{}, err
	}
	d.Race = p.race()
	isStaging := export.HiddenExtension(p.Name) != ""
	if lacksTurn(d) && !isStaging {
		if err := d.WinRace(ctx); err != nil {
			return partFile{}, err
		}
		if err := o.takeTurn(ctx, d, o.layout.Beside("")); err != nil {
			return partFile{}, err
		}
		if err := noticeRetryWithoutTurn(ctx, d); err != nil {
			return partFile{}, err
		}
		d.Turn = turnOf(d)
	}
	ctx = d.DuringTurn(ctx)
	defer d.KeepTurn(ctx)()
	ctx, done := d.TrackRequests(ctx, o.layout.Beside(""))
	defer done()
	if !o.plain && p.Name == export.Part(0, "."+string(o.layout)) {
		if err := d.CheckColumns(ctx, nil); errors.Is(err, export.ErrOtherColumns) {
			fieldloss.In(ctx).At("output").Add(err.Error(), 0)
		}
	}
	if err := d.Mark(ctx, p.Name); err != nil {
		return partFile{}, fmt.Errorf("write to %s: %w", p.Folder, err)
	}
	if p.Staged != nil {
		// It is gone if an earlier attempt has published it, or if another export has deleted it.
		if err := d.Publish(ctx, path.Base(p.Staged.Path), p.Name); !errors.Is(err, fs.ErrNotExist) {
			return partFile{File: newFile(store.PathIn(p.Folder, p.Name), p.Staged.Size)}, err
		}
	}
	return o.writeFile(ctx, d, p, o.records(ctx, p))
}

func (o *output) end(ctx context.Context, in endInput[partFile]) ([]File, error) {
	written := make([]export.WrittenFile, len(in.Written))
	for i, f := range in.Written {
		written[i] = export.WrittenFile{Name: path.Base(f.Path), Size: f.Size, Receipt: f.Receipt}
	}
	publish := func(export.Destination) ([]export.WrittenFile, error) { return written, nil }
	if err := o.conclude(ctx, in.settings().partition, o.layout.Beside(""), publish); err != nil {
		return nil, err
	}
	return filesOf(in.Written), nil
}

// inputsFile protects a job's input from being overwritten by its output. Writing a table replaces
// the part-NNNNN files in a directory, so the plan task lists in this file the directory and
// extension of every input with such a name, as in /srv/orders/.csv.
const inputsFile = "inputs"

// recordInputs writes inputsFile if any input, or the target of an input that is a link, is named
// like an output file.
func (w workspace) recordInputs(ctx context.Context, blobs Store, splits [][]piece) error {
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
			dir, extension := export.SplitPart(filepath.ToSlash(name))
			if note := dir + extension; extension != "" && !seen[note] {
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
	return store.WriteFile(ctx, blobs, w.Dir+inputsFile, doc, true)
}

// inputParts returns the content of the table's inputsFile.
func (t *Stored) inputParts(ctx context.Context) (notes [][]byte, _ error) {
	if t.Dir == "" {
		return nil, nil
	}
	blobs, err := Open(t.Store)
	if err != nil {
		return nil, err
	}
	file, err := blobs.Read(ctx, t.Dir+inputsFile, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := json.NewDecoder(file).Decode(&notes); err != nil {
		return nil, fmt.Errorf("read %s: %w", t.Dir+inputsFile, err)
	}
	return notes, nil
}

// checkOutput returns an error if writing the table to the directories would replace its input.
func (t *Stored) checkOutput(ctx context.Context, d export.Destination, dirs ...string) error {
	notes, err := t.inputParts(ctx)
	if len(notes) == 0 {
		return err
	}
	folders := make([]string, len(dirs))
	targets := make([]fs.FileInfo, len(dirs))
	for i, dir := range dirs {
		folders[i] = store.PathIn(d.Folder, dir)
		targets[i], _ = os.Stat(folders[i])
	}
	for _, note := range notes {
		dir, extension := path.Split(string(note))
		if !d.Layout.Replaces(extension) {
			continue
		}
		source, _ := os.Stat(dir)
		isSource := func(target fs.FileInfo) bool { return os.SameFile(source, target) }
		if slices.Contains(folders, dir) || slices.ContainsFunc(targets, isSource) {
			return sdk.Permanent(fmt.Errorf("the output would replace the job's input %spart-*%s: "+
				"write to another directory", dir, extension))
		}
	}
	return nil
}
