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
	"regexp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
)

// inputsFile protects a job's input from being overwritten by its output. Writing a table replaces
// the part-NNNNN files in a directory, so the plan task lists in this file the directory and
// extension of every input with such a name, as in /srv/orders/.csv.
const inputsFile = "inputs"

var partName = regexp.MustCompile(`^part-\d{5}\.[^.]+$`)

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
			if note := dir + path.Ext(base); partName.MatchString(base) && !seen[note] {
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
	for _, note := range notes {
		if dir, ok := strings.CutSuffix(string(note), "/."+string(layout)); ok {
			if source, _ := os.Stat(dir); dir == strings.TrimSuffix(folder, "/") || os.SameFile(source, target) {
				return sdk.Permanent(fmt.Errorf("the output would replace the job's input %s/part-*.%s: write to another directory", dir, layout))
			}
		}
	}
	return nil
}
