package data

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// maxOutputFiles limits the files of an export, whose list is a job's result. Each partition has an
// equal share, so that its task can check the limit before it writes.
const maxOutputFiles = 200_000

// WriteRows is like [Table.Write], but writes plain rows: the values, without their keys.
//
// by names columns of the value that become Hive-style directories, outermost first, as in
// day=2024-03-01/part-00000.csv. The files then lack those columns. Only directories that get rows
// are replaced, so an empty table replaces none. Rows keep their order within a directory.
func (t Table[K, V]) WriteRows(ctx context.Context, folder string, layout Layout, by ...string) ([]File, error) {
	o := newOutput[K, V](layout)
	if err := o.dropKeys(by); err != nil {
		return nil, sdk.Permanent(err)
	}
	return o.writeAll(ctx, t.Stored, folder)
}

// WrittenRows is like [Reduction.Written], but exports like [Table.WriteRows]. The workflow's name
// includes the arguments, as in sales.rows.csv or sales.rows.parquet.by-day.
func (r *Reduction[In, K, V, Out]) WrittenRows(layout Layout, by ...string) *sdk.Workflow[Route[In], []File] {
	o := newOutput[K, Out](layout)
	if err := cmp.Or(export.Layout(layout).Check(), o.dropKeys(by)); err != nil {
		panic("data: " + r.Name() + ": " + err.Error())
	}
	return r.exported(r.Name()+rowsSuffix(layout, by), o)
}

var notInName = regexp.MustCompile(`[^\w]+`)

func rowsSuffix(layout Layout, by []string) string {
	escape := func(s string) string { return fmt.Sprintf("-%x-", s) }
	suffix := ".rows." + string(layout)
	for _, column := range by {
		suffix += ".by-" + notInName.ReplaceAllStringFunc(column, escape)
	}
	return suffix
}

// plainRow returns a type like Row[NoKey, V].
func plainRow(value reflect.Type) reflect.Type {
	return reflect.StructOf([]reflect.StructField{
		{Name: "Key", Type: reflect.TypeFor[NoKey]()},
		{Name: "Value", Type: value},
	})
}

// dropKeys makes o write plain rows, into directories by the given columns.
func (o *output) dropKeys(by []string) error {
	o.plain = true
	o.row = plainRow(o.values.Type)
	var columns []format.Field
	for _, c := range export.RowColumns(o.row) {
		// JSON would flatten it, and the other layouts would not.
		if len(by) > 0 && o.row.FieldByIndex(c.Index).Anonymous && c.Type.Kind() == reflect.Pointer {
			return fmt.Errorf("rows in directories cannot embed the pointer %v: give the field a name", c.Type)
		}
		if format.OutputOf(string(o.layout)) != nil { // it may have a tag of its own
			name, _, _ := strings.Cut(c.Tag.Get(string(o.layout)), ",")
			c.Name = cmp.Or(name, c.Name)
		}
		if c.Name != "-" {
			columns = append(columns, c)
		}
	}
	divided, err := export.Divide(columns, by, scalarText)
	if len(by) > 0 {
		o.directories = divided
	}
	return err
}

// scalarText is export.TextOf for strings, numbers, booleans and types with a marshaler. It is nil
// for other types.
func scalarText(t reflect.Type) export.Text {
	if t.Kind() <= reflect.Float64 || t.Kind() == reflect.String || format.HasMarshaler(t) {
		return export.TextOf(t)
	}
	return nil
}

// addDirectorySteps adds the steps of an export into directories. They differ from those of addSteps
// because the files are known only when they have been written.
func (o *output) addDirectorySteps(name string, in sdk.Ref[exportInput], folder sdk.Ref[string]) sdk.Ref[[]File] {
	parts := sdk.Then(in, sdk.NewTask(name+".begin", o.beginDirectories), sdk.StepName("begin"))
	files := sdk.Each(parts, sdk.NewTask(name+".write", o.writeDirectoriesNoticing), sdk.StepName("write"))
	type endInput = sdk.Pair[[][]export.WrittenFile, string]
	end := sdk.NewTask(name+".end", func(ctx context.Context, in endInput) ([]File, error) {
		files, err := o.endDirectories(ctx, slices.Concat(in.First...), in.Second)
		return onThisMachine(files, in.Second), err
	})
	return sdk.Then(sdk.Zip(files, folder), end, sdk.StepName("end"))
}

// writeAllDirectories runs the steps of addDirectorySteps in this process.
func (o *output) writeAllDirectories(ctx context.Context, in exportInput) (files []File, err error) {
	parts, err := o.beginDirectories(ctx, in)
	if err != nil {
		return nil, err
	}
	written, err := inParallel(ctx, parts, o.writeDirectories)
	if err == nil {
		files, err = o.endDirectories(ctx, slices.Concat(written...), in.Folder)
	}
	if err != nil {
		export.DiscardStaged(in.Folder, slices.Concat(written...))
	}
	return files, err
}

// dividedPartition is the input of a task that writes a file into each directory.
type dividedPartition struct {
	partition
	TableDir string `json:"table_dir"`
	MaxFiles int    `json:"max_files"`
}

func (o *output) beginDirectories(ctx context.Context, in exportInput) (parts []dividedPartition, _ error) {
	d, err := o.validate(in)
	if err != nil {
		return nil, err
	}
	if err := d.CheckColumns(ctx, o.directories.Names); err != nil {
		return nil, err
	}
	for _, p := range o.partitions(in) {
		parts = append(parts, dividedPartition{p, in.Table.Dir, maxOutputFiles / max(1, len(in.Table.Parts))})
	}
	return parts, d.Store.Remove(ctx, export.SuccessMarker)
}

// writeDirectories writes a partition's files, one at a time.
func (o *output) writeDirectories(ctx context.Context, p dividedPartition) (files []export.WrittenFile, _ error) {
	d, err := o.open(p.Folder)
	if err != nil {
		return nil, err
	}
	writeIn := func(dir string, rows iter.Seq2[*spill.Cursor, error]) error {
		file, err := o.writeIn(ctx, d, dir, p.partition, rows)
		files = append(files, file)
		return err
	}
	if p.Name == export.SkippedName {
		err := writeIn("", nil)
		return files, err
	}
	sorter := export.NewSorter()
	defer sorter.Free()
	if err := o.sortRows(ctx, p, sorter); err != nil {
		return nil, err
	}
	table := Stored{Store: p.Store, Dir: p.TableDir}
	if err := table.checkOutput(ctx, d, sorter.Directories...); err != nil {
		return nil, err
	}
	if err := sorter.Each(writeIn); err != nil {
		export.DiscardStaged(p.Folder, files)
		return nil, err
	}
	return files, nil
}

// sortRows adds a partition's rows to a sorter.
func (o *output) sortRows(ctx context.Context, p dividedPartition, sorter *export.Sorter) error {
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
		if err := sorter.Add(dir, c.Value); err != nil {
			return err
		}
		if len(sorter.Directories) > p.MaxFiles {
			return sdk.Permanent(fmt.Errorf("a partition has rows for more than %d directories, its share of %d files: "+
				"choose columns with fewer values, or sort by them", p.MaxFiles, maxOutputFiles))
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
		written.Staged = export.Staged(written.Name)
	}
	p.Name = cmp.Or(written.Staged, written.Name)
	file, err := o.writeFile(ctx, d, p, rows)
	written.Size = file.Size
	if err != nil || written.Staged == "" {
		return written, err
	}
	info, err := os.Stat(file.Path)
	if err == nil {
		written.Changed = info.ModTime().UnixNano()
	}
	return written, err
}

// endDirectories publishes the files, and returns them in the order of their names.
func (o *output) endDirectories(ctx context.Context, written []export.WrittenFile, folder string) ([]File, error) {
	d, err := o.open(folder)
	if err != nil {
		return nil, err
	}
	if d.Stages() {
		if err := d.PublishAll(ctx, written); err != nil {
			return nil, err
		}
	}
	files := make([]File, len(written))
	for i, f := range written {
		files[i] = newFile(store.PathIn(folder, f.Name), f.Size)
		files[i].Skipped = f.Skipped
	}
	slices.SortFunc(files, func(a, b File) int { // the list of bad records comes last
		return cmp.Or(cmp.Compare(a.Skipped, b.Skipped), cmp.Compare(a.Path, b.Path))
	})
	if len(files) == 0 || files[len(files)-1].Skipped == 0 {
		if err := d.Store.Remove(ctx, export.SkippedName); err != nil {
			return nil, err
		}
	}
	if err := d.Complete(ctx, sizesOf(files)); err != nil {
		return nil, err
	}
	return files, d.SucceedUnlessMarked(ctx)
}
