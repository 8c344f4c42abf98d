package data

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// exportRequest says what an export writes, and what it may replace.
type exportRequest struct {
	Table  Stored `json:"table"`
	Folder string `json:"folder"`
	// Origin is the first table of a Chain, whose job has read the input files.
	Origin Stored `json:"origin,omitzero"`
	// EmptyAllowed, Values and All are those of a Replacement.
	EmptyAllowed bool     `json:"empty_allowed,omitempty"`
	Values       []string `json:"values,omitempty"`
	All          bool     `json:"all,omitempty"`
	// Probe and Earlier are those of an exportjob.Request.
	Probe   string   `json:"probe,omitempty"`
	Earlier []string `json:"earlier,omitempty"`
}

// partition is the input of a task that writes a file, or one file into each directory.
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
	// Stated is the directory below which the export replaces all parts.
	Stated string `json:"stated,omitempty" fanfold:"shapeless"`
	// Of is the number of partitions.
	Of    int    `json:"of,omitempty" fanfold:"shapeless"`
	Probe string `json:"probe,omitempty" fanfold:"shapeless"`
	codec.RowTypes
}

func (p *partition) table() *Stored {
	return &Stored{Store: p.Store, Parts: p.Parts, Ordered: p.Ordered, KeyType: p.KeyType, ValueType: p.ValueType}
}

// publishedFile is a File in the result of an export's last task.
type publishedFile struct {
	File
	// Noticed is set for the first file; see mapreduce.ExportNotices.
	Noticed map[string]int64 `json:"noticed,omitempty" fanfold:"shapeless"`
}

// addSteps adds an export to the workflow with the given name. Package export has the protocol.
//
//	prepare -> stage (each) -> end
//
//go:noinline
func (o *output) addSteps(name string, request sdk.Ref[exportRequest]) sdk.Ref[[]File] {
	plan := ownTask(name+".export-plan", func(ctx context.Context, r exportRequest) ([]partition, error) {
		_, parts, err := o.plan(claim.WhileActive(ctx), claim.OfTask(ctx), r)
		return parts, err
	})
	type staged = sdk.Pair[exportRequest, []export.Staged]
	publish := ownTask(name+mapreduce.PublishSuffix, func(ctx context.Context, in staged) ([]publishedFile, error) {
		dir, err := o.statedDirectory(in.First)
		if err != nil {
			return nil, err
		}
		return o.publishInTask(ctx, in.First, dir, func(p *export.Publication) error {
			p.Staged = in.Second
			return nil
		})
	})
	parts := sdk.Then(request, plan, sdk.StepName("prepare"))
	files := sdk.Each(parts, ownTask(name+mapreduce.StageSuffix, o.stage), sdk.StepName("stage"))
	return recast[[]File](sdk.Then(sdk.Zip(request, files), publish, sdk.StepName(claim.LastStep)))
}

// writeAll exports in this process, whose Publication also stages.
func (o *output) writeAll(ctx context.Context, t Stored, folder string, opts []WriteOption) ([]File, error) {
	ctx = fieldloss.Keep(ctx)
	r := exportRequest{Table: t, Folder: absolute(folder)}
	for _, option := range opts {
		option.applyTo(&r)
	}
	owner, done := claim.OfProcess()
	defer done()
	d, _, err := o.plan(ctx, owner, r)
	if err != nil {
		return nil, err
	}
	written, err := o.publication(d, r, "").Run(ctx)
	return r.files(written), err
}

// open opens the destination for the table of a data store.
func (o *output) open(ctx context.Context, owner claim.Owner, folder, tables, probe string,
) (d export.Destination, err error) {
	if folder == "" {
		return d, sdk.Permanent(errors.New("no folder was given for the output"))
	}
	if tables == "" && owner.IsJob() { // an empty table may have none, and the history needs one
		if tables, err = Address(); err != nil {
			return d, err
		}
	}
	d = export.Destination{Folder: folder, Layout: o.layout, Tables: tables}
	if o.directories != nil {
		d.Columns = o.directories.Names
	}
	if d.Store, err = Open(folder); err != nil {
		return d, invalidStore(err)
	}
	d.Claim = claim.Claim{Owner: owner, Destination: d.Store}
	return d, checkProbe(ctx, d, probe)
}

// plan validates an export, announces it and lists its partitions.
func (o *output) plan(ctx context.Context, owner claim.Owner, r exportRequest,
) (d export.Destination, _ []partition, _ error) {
	dir, err := o.statedDirectory(r)
	if err != nil {
		return d, nil, err
	}
	if _, err := o.emptyPart(ctx, r); err != nil { // the layout may reject the type of the rows
		return d, nil, sdk.Permanent(fmt.Errorf("write to %s: %w", r.Folder, err))
	}
	if d, err = o.open(ctx, owner, r.Folder, r.Table.Store, r.Probe); err != nil {
		return d, nil, err
	}
	return d, o.partitions(r, dir), d.Claim.Stage(ctx)
}

// partitions returns at least one partition. dir is the stated directory.
func (o *output) partitions(r exportRequest, dir string) []partition {
	t := r.Table
	common := partition{Store: t.Store, Folder: r.Folder, Stated: dir, Of: max(1, len(t.Parts)), Probe: r.Probe}
	parts := slices.Repeat([]partition{common}, common.Of)
	for i := range parts {
		parts[i].Parts = t.Parts[i:min(i+1, len(t.Parts))]
		parts[i].Ordered = t.Ordered
		parts[i].Name = export.Part(i, "."+string(o.layout))
		parts[i].Lines = t.ValueType == codec.LineType
		parts[i].RowTypes = t.types()
	}
	if t.Skipped > 0 {
		common.Name = export.SkippedName
		common.Skipped.Skipped = t.Skipped
		common.Skipped.File = strings.TrimPrefix(t.SkippedFile, store.PathIn(t.Store, ""))
		parts = append(parts, common)
	}
	return parts
}

// emptyPart returns the content of a part without rows.
func (o *output) emptyPart(ctx context.Context, r exportRequest) ([]byte, error) {
	p := partition{Store: r.Table.Store, Lines: r.Table.ValueType == codec.LineType}
	var content bytes.Buffer
	err := o.writeFile(ctx, p, noRecords, &content)
	return content.Bytes(), err
}

func (o *output) stage(ctx context.Context, p partition) (export.Staged, error) {
	ctx = claim.WhileActive(ctx)
	d, err := o.open(ctx, claim.OfTask(ctx), p.Folder, p.Store, p.Probe)
	if err != nil {
		return export.Staged{}, err
	}
	var staged export.Staged
	if err = d.Claim.Stage(ctx); err == nil { // a retry or a fork may have no claim
		staged, err = d.Stage(ctx, o.contentOf(p))
	}
	if err != nil && claim.IsFinal(ctx, err) {
		d.DiscardStaging(ctx, o.layout.Below(p.Stated))
	}
	return staged, err
}

// publication returns the last step of an export that replaces all parts below dir.
func (o *output) publication(d export.Destination, r exportRequest, dir string) *export.Publication {
	p := &export.Publication{Destination: d, Scope: o.layout.Below(dir)}
	for _, part := range o.partitions(r, dir) {
		p.Partitions = append(p.Partitions, o.contentOf(part))
	}
	p.Admit = func(ctx context.Context) error {
		if err := r.checkInputsStay(ctx, p); err != nil {
			return err
		}
		hasRows := slices.ContainsFunc(r.Table.Parts, func(part Part) bool { return sum(part.Rows) > 0 })
		if hasRows || r.EmptyAllowed {
			return nil
		}
		return o.checkNoRows(ctx, r, p, mapreduce.NoRows+", and would delete those in %s: "+
			"check the input, or use AllowEmpty if that is intended")
	}
	p.Prepare = func(ctx context.Context) error { return supersede(ctx, d, r) }
	return p
}

// checkNoRows fails if a part in the scope has rows. refusal is the error's format, for that part.
func (o *output) checkNoRows(ctx context.Context, r exportRequest, p *export.Publication, refusal string) error {
	empty, err := o.emptyPart(ctx, r)
	if err != nil {
		return err
	}
	part, err := p.PartWithRows(ctx, p.Scope, empty)
	if err != nil || part == "" {
		return err
	}
	return sdk.Permanent(fmt.Errorf(refusal, part))
}

// publishInTask runs the last step of a job's export, which adjust completes.
func (o *output) publishInTask(ctx context.Context, r exportRequest, dir string,
	adjust func(*export.Publication) error,
) ([]publishedFile, error) {
	ctx = fieldloss.Keep(claim.WhileActive(ctx))
	d, err := o.open(ctx, claim.OfTask(ctx), r.Folder, r.Table.Store, r.Probe)
	if err != nil {
		return nil, err
	}
	p := o.publication(d, r, dir)
	if err := adjust(p); err != nil {
		return nil, err
	}
	written, err := p.Run(ctx)
	machine := machineOf(r.Folder)
	result := make([]publishedFile, len(written))
	for i, f := range r.files(written) {
		result[i].File = f
		result[i].Machine = machine
	}
	if len(result) > 0 {
		result[0].Noticed = fieldloss.In(ctx).Counters().Noticed
	}
	return result, err
}

// files returns the result of an export, in the order of the names. The list of bad records comes last.
func (r exportRequest) files(written []export.File) (files []File) {
	for _, f := range written {
		file := newFile(store.PathIn(r.Folder, f.Name), f.Size)
		if f.Name == export.SkippedName {
			file.Skipped = r.Table.Skipped
		}
		files = append(files, file)
	}
	slices.SortFunc(files, func(a, b File) int {
		return cmp.Or(cmp.Compare(a.Skipped, b.Skipped), cmp.Compare(a.Path, b.Path))
	})
	return files
}

// checkMachine fails if a job's result names output files that are only on another machine's disk.
func checkMachine(result any) error {
	files, ok := result.(*[]File)
	if !ok || len(*files) == 0 {
		return nil
	}
	f := (*files)[0]
	if f.Machine == "" || f.Machine == machineOf(f.Path) { // here, only a later change can have removed it
		return nil
	}
	if _, err := os.Stat(f.name()); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("the job has succeeded, but %s is on the disk of %s, not on this machine: "+
		"export to a bucket or a shared directory", f.Path, f.Machine)
}
