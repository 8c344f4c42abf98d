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
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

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

// checkInputsStay fails if the export would replace an input of its job.
func (r exportRequest) checkInputsStay(ctx context.Context, p *export.Publication) error {
	notes, err := r.Table.inputParts(ctx)
	if err != nil {
		return err
	}
	more, err := r.Origin.inputParts(ctx)
	notes = append(notes, more...)
	if err != nil || len(notes) == 0 {
		return err
	}
	parts, err := p.Parts(ctx, p.Scope)
	if err != nil {
		return err
	}
	dirs := p.Layout.Beside(parts...).Dirs
	folders := make([]string, len(dirs))
	targets := make([]fs.FileInfo, len(dirs))
	for i, dir := range dirs {
		folders[i] = store.PathIn(p.Folder, dir)
		targets[i], _ = os.Stat(folders[i])
	}
	for _, note := range notes {
		dir, extension := path.Split(string(note))
		if !p.Layout.Replaces(extension) {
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
