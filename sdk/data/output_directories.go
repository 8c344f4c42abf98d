package data

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// maxOutputFiles limits the files of an export, whose list is a job's result. Each partition has an
// equal share, so that its task can check the limit before it writes.
const maxOutputFiles = 200_000

// addDirectorySteps adds the steps of an export into directories:
//
//	prepare -> survey (each) -> begin -> write (each) -> end
//
// They differ from those of addSteps because only the rows tell the files. The survey finds those
// without writing, and "begin" then takes the turn. If the export needs no survey, "end" does. The
// first two steps use the tasks of the next two, since a worker of release 0.6 has no others.
//
//go:noinline
func (o *output) addDirectorySteps(name string, table sdk.Ref[Stored], folder sdk.Ref[string],
	fields ...sdk.Field[exportInput],
) sdk.Ref[[]File] {
	inputWith := o.inputs(table, folder, fields)
	begin := ownTask(name+".begin", func(ctx context.Context, in exportInput) ([]dividedPartition, error) {
		ctx = claim.WhileActive(ctx)
		if in.Prepare {
			return o.prepareDirectories(ctx, in)
		}
		return o.beginDirectories(fieldloss.Keep(ctx), in)
	})
	write := ownTask(name+".write", func(ctx context.Context, p dividedPartition) ([]export.WrittenFile, error) {
		if len(p.Survey) > 0 {
			return o.survey(ctx, p)
		}
		return o.writeDirectoriesNoticing(claim.WhileActive(ctx), p)
	})
	prepare := sdk.Into(sdk.Const(folder, true), func(in *exportInput) *bool { return &in.Prepare })
	parts := sdk.Then(inputWith(prepare), begin, sdk.StepName("prepare"))
	files := sdk.Each(parts, write, sdk.StepName("survey"))
	surveyed := sdk.Into(files, func(in *exportInput) *[][]export.WrittenFile { return &in.Surveyed })
	parts = sdk.Then(inputWith(surveyed), begin, sdk.StepName("begin"))
	files = sdk.Each(parts, write, sdk.StepName("write"))
	return addEnd(name, parts, files, folder, o.endDirectories)
}

// writeAllDirectories runs the steps of addDirectorySteps in this process.
func (o *output) writeAllDirectories(ctx context.Context, d export.Destination, in exportInput,
) (files []File, err error) {
	parts, err := o.prepareDirectories(ctx, in)
	if err != nil {
		return nil, err
	}
	if in.Surveyed, err = inParallel(ctx, parts, o.survey); err != nil {
		return nil, err
	}
	end := endInput[[]export.WrittenFile]{Folder: in.Folder}
	if end.Parts, err = o.beginDirectories(ctx, in); err != nil {
		return nil, err
	}
	surveyed := export.Names(slices.Concat(in.Surveyed...))
	ctx, untrack, err := o.trackProcess(ctx, d, o.layout.Beside(surveyed...))
	defer untrack()
	if err != nil {
		return nil, err
	}
	if end.Written, err = inParallel(ctx, end.Parts, o.writeDirectories); err == nil {
		files, err = o.endDirectories(ctx, end)
	}
	if err != nil {
		export.DiscardStaged(in.Folder, slices.Concat(end.Written...))
	}
	return files, err
}

// dividedPartition is the input of a task that writes a file into each directory.
type dividedPartition struct {
	partition
	TableDir string `json:"table_dir"`
	MaxFiles int    `json:"max_files"`
	// Stated is the result of output.statedDirectory.
	Stated string `json:"stated,omitempty" fanfold:"shapeless"`
	// Survey takes the place of Parts in a survey. A worker of release 0.6 thus writes nothing, and
	// returns null.
	Survey []Part `json:"survey,omitempty" fanfold:"shapeless"`
	// Before is set for the first partition if the rows decide what they replace in a bucket.
	Before export.Sizes `json:"before,omitempty" fanfold:"shapeless"`
}

func (p *dividedPartition) checkOutput(ctx context.Context, d export.Destination, dirs []string) error {
	table := Stored{Store: p.Store, Dir: p.TableDir}
	return table.checkOutput(ctx, d, dirs...)
}

func (p *dividedPartition) checkFiles(n int) error {
	if n <= p.MaxFiles {
		return nil
	}
	return sdk.Permanent(fmt.Errorf("a partition has rows for more than %d directories, its share of %d files: "+
		"choose columns with fewer values, or sort by them", p.MaxFiles, maxOutputFiles))
}

// needsSurvey reports whether the rows must be examined before any is written.
func (o *output) needsSurvey(d export.Destination) bool { return o.stated || !d.Stages() }

// divide validates an export into directories, and returns at least one partition.
func (o *output) divide(ctx context.Context, in exportInput) (export.Destination, []dividedPartition, error) {
	d, err := o.validate(ctx, in)
	if err != nil {
		return d, nil, err
	}
	stated, err := o.statedDirectory(in)
	if err != nil {
		return d, nil, err
	}
	var parts []dividedPartition
	share := maxOutputFiles / max(1, len(in.Table.Parts))
	for _, p := range o.partitions(in) {
		parts = append(parts, dividedPartition{partition: p, TableDir: in.Table.Dir, MaxFiles: share, Stated: stated})
	}
	return d, parts, nil
}

// prepareDirectories lists the partitions to survey.
func (o *output) prepareDirectories(ctx context.Context, in exportInput) ([]dividedPartition, error) {
	d, parts, err := o.divide(ctx, in)
	if err != nil {
		return nil, err
	}
	if err := o.prepareDestination(ctx, d, in.Table); err != nil || !o.needsSurvey(d) {
		return []dividedPartition{}, err
	}
	return forSurvey(parts[:len(in.Table.Parts)]), nil
}

// prepareDestination lists the whole destination and removes _SUCCESS, so an export does it once.
func (o *output) prepareDestination(ctx context.Context, d export.Destination, table Stored) error {
	if err := d.CheckColumns(ctx, o.directories.Names); err != nil {
		return err
	}
	inputs, err := table.inputParts(ctx)
	// An export that is then rejected must not have changed its own input.
	inDestination := func(input []byte) bool { return bytes.HasPrefix(input, []byte(store.PathIn(d.Folder, ""))) }
	if err != nil || o.stated || slices.ContainsFunc(inputs, inDestination) {
		return err
	}
	return o.withdrawSuccess(ctx, d)
}

// beginDirectories lists the partitions to write.
func (o *output) beginDirectories(ctx context.Context, in exportInput) ([]dividedPartition, error) {
	d, parts, err := o.divide(ctx, in)
	if err == nil && in.Surveyed == nil { // a graph of release 0.6 has no step "prepare"
		_, err = sdk.Once(ctx, "prepare", func(ctx context.Context) (struct{}, error) {
			return struct{}{}, o.prepareDestination(ctx, d, in.Table)
		})
	}
	if err == nil && !d.Stages() {
		err = o.checkRemainingDirectories(ctx, in, parts)
	}
	if err != nil || !o.needsSurvey(d) {
		return parts, err
	}
	if o.stated {
		err = o.beginReplacing(ctx, d, in, parts[0].Stated)
	} else {
		parts[0].Before, err = o.beginSurveyed(ctx, d, in, parts)
		if errors.Is(err, sdk.ErrTooLarge) { // the scope stays unknown; see lacksTurn
			return parts, nil
		}
	}
	for i := range parts {
		parts[i].Turn = turnOf(d)
	}
	parts[0].Noticed = fieldloss.In(ctx).Counters().Noticed
	return parts, err
}

// beginSurveyed takes the turn at the directories of the rows. It returns their sizes, because the
// last step finds their parts overwritten.
func (o *output) beginSurveyed(ctx context.Context, d export.Destination, in exportInput,
	parts []dividedPartition,
) (export.Sizes, error) {
	scope, err := o.surveyedScope(ctx, in, parts)
	if err != nil {
		return nil, err
	}
	if err := o.takeTurn(ctx, d, scope); err != nil {
		return nil, err
	}
	old, err := d.Contents(ctx, scope)
	return old.Sizes(), err
}

// writeDirectories writes a partition's files, one at a time.
func (o *output) writeDirectories(ctx context.Context, p dividedPartition) (files []export.WrittenFile, _ error) {
	d, err := o.resume(ctx, p.partition)
	if err != nil {
		return nil, err
	}
	d.Race = p.race()
	takesTurn := lacksTurn(d) && !d.Stages()
	if takesTurn { // a task that waits runs often, so it waits before it reads the rows
		if err := d.WinRace(ctx); err != nil {
			return nil, err
		}
		if err := o.takeTurnAt(ctx, d, nil); err != nil {
			return nil, err
		}
		if err := noticeRetryWithoutTurn(ctx, d); err != nil {
			return nil, err
		}
		d.Turn = turnOf(d)
	}
	ctx = d.DuringTurn(ctx)
	defer d.KeepTurn(ctx)()
	writeIn := func(dir string, rows iter.Seq2[*spill.Cursor, error]) error {
		file, err := o.writeIn(ctx, d, dir, p.partition, rows)
		if err == nil { // otherwise a file with that name may be another attempt's
			files = append(files, file)
		}
		return err
	}
	if p.Name == export.SkippedName {
		err := writeIn("", nil)
		return files, err
	}
	sorter := export.NewSorter()
	defer sorter.Free()
	err = o.eachRow(ctx, p, func(dir []byte, stored *spill.Cursor, _ reflect.Value) error {
		if err := sorter.Add(dir, stored.Value); err != nil {
			return err
		}
		return p.checkFiles(len(sorter.Directories))
	})
	if err != nil {
		return nil, err
	}
	if err := p.checkOutput(ctx, d, sorter.Directories); err != nil {
		return nil, err
	}
	if takesTurn {
		if err := o.takeTurnAt(ctx, d, sorter.Directories); err != nil {
			return nil, err
		}
	}
	ctx, done := d.TrackRequests(ctx, o.layout.Beside(sorter.Directories...))
	defer done()
	if !d.Stages() {
		var names []string
		for _, dir := range sorter.Directories {
			names = append(names, dir+p.Name)
		}
		if err := d.Mark(ctx, names...); err != nil {
			return nil, fmt.Errorf("write to %s: %w", p.Folder, err)
		}
	}
	if err := sorter.Each(writeIn); err != nil {
		export.DiscardStaged(p.Folder, files)
		return nil, err
	}
	return files, nil
}

// eachRow calls visit for each row of a partition, with its directory, its record and its decoding.
func (o *output) eachRow(ctx context.Context, p dividedPartition,
	visit func(dir []byte, stored *spill.Cursor, row reflect.Value) error,
) error {
	stated := []byte(p.Stated)
	row := reflect.New(o.row).Elem()
	value := row.Field(1).Addr().UnsafePointer()
	var dir []byte
	for c, err := range o.records(ctx, p.partition) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			err = o.values.Read(c.Value, value)
		}
		if err != nil {
			return p.table().unreadable(err)
		}
		if dir, err = o.directories.AppendPath(dir[:0], row); err != nil {
			return sdk.Permanent(fmt.Errorf("write to %s: %w", p.Folder, err))
		}
		if !bytes.HasPrefix(dir, stated) {
			return sdk.Permanent(fmt.Errorf("a row belongs in %s, but the job replaces only %s: "+
				"filter the rows, and replace each directory with a job of its own", dir, stated))
		}
		if err := visit(dir, c, row); err != nil {
			return err
		}
	}
	return nil
}

// writeIn writes the rows that a partition has for one directory.
func (o *output) writeIn(ctx context.Context, d export.Destination, dir string, p partition,
	rows iter.Seq2[*spill.Cursor, error],
) (export.WrittenFile, error) {
	written := export.WrittenFile{Name: dir + p.Name, Skipped: p.Skipped.Skipped}
	if d.Stages() && p.Name != export.SkippedName {
		written.Staged = export.Staged(written.Name, d.Claim.Owner)
	}
	p.Name = cmp.Or(written.Staged, written.Name)
	file, err := o.writeFile(ctx, d, p, rows)
	written.Size = file.Size
	written.Receipt = file.Receipt
	if err != nil || written.Staged == "" {
		return written, err
	}
	info, err := os.Stat(file.Path)
	if err == nil {
		written.Changed = info.ModTime().UnixNano()
	}
	return written, err
}

// endDirectories publishes the files.
func (o *output) endDirectories(ctx context.Context, in endInput[[]export.WrittenFile]) ([]File, error) {
	settings := in.settings()
	scope := o.layout.Beside(export.Names(slices.Concat(in.Written...))...)
	if settings.Stated != "" {
		scope = o.layout.Below(settings.Stated)
	}
	err := o.conclude(ctx, settings.partition, scope, func(d export.Destination) ([]export.WrittenFile, error) {
		if !d.Stages() {
			d.NoticeShrunk(ctx, settings.Before, slices.Concat(in.Written...))
		} else if err := o.publishStaged(ctx, d, scope, in); err != nil {
			return nil, err
		}
		files := slices.Concat(in.Written...)
		if !slices.ContainsFunc(files, func(f export.WrittenFile) bool { return f.Skipped > 0 }) {
			return files, d.Store.Remove(ctx, export.SkippedName)
		}
		return files, nil
	})
	if err != nil {
		return nil, err
	}
	return sortedFiles(in.Folder, slices.Concat(in.Written...)), nil
}

// publishStaged first writes the partitions again that have lost a file, and updates in.Written.
func (o *output) publishStaged(ctx context.Context, d export.Destination, scope claim.Scope,
	in endInput[[]export.WrittenFile],
) (err error) {
	for i, p := range in.Parts {
		if slices.ContainsFunc(in.Written[i], d.IsLost) {
			p.Turn = d.Turn
			p.CopySlow = false // the last step has no copies, and its checkpoint means that it is complete
			// The first writing has reported the notices.
			if in.Written[i], err = o.writeDirectories(fieldloss.Collect(ctx), p); err != nil {
				return err
			}
		}
	}
	old, err := d.Contents(ctx, scope)
	if err != nil {
		return err
	}
	files := slices.Concat(in.Written...)
	if !o.stated {
		d.NoticeShrunk(ctx, old.Sizes(), files)
	}
	return d.PublishAll(ctx, old, files)
}

// sortedFiles returns the result of an export, in the order of the names.
func sortedFiles(folder string, written []export.WrittenFile) []File {
	files := make([]File, len(written))
	for i, f := range written {
		files[i] = newFile(store.PathIn(folder, f.Name), f.Size)
		files[i].Skipped = f.Skipped
	}
	slices.SortFunc(files, func(a, b File) int { // the list of bad records comes last
		return cmp.Or(cmp.Compare(a.Skipped, b.Skipped), cmp.Compare(a.Path, b.Path))
	})
	return files
}
