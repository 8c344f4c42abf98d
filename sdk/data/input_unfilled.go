package data

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// A member that was renamed in one file would be read as "", unnoticed among the source's other files.
// So a job fails if no document of a file has a required string. The work is divided as for the files
// whose records are all bad; see droppedInputs.

func errUnfilled(where string, fields []string) error {
	return fmt.Errorf("%s: no document has %s: correct the name with a json tag, or use a pointer if it is optional",
		where, strings.Join(fields, ", "))
}

// unfilledFiles has an entry for each JSON file and struct type.
type unfilledFiles map[string]format.Unfilled

// unfilled describes the documents that the reader has decoded.
func (r *reader) unfilled() unfilledFiles {
	if r.text == nil || baseFormat(r.piece.Format) != "jsonl" {
		return nil
	}
	all := unfilledFiles{}
	for t, unfilled := range r.text.Decoder.Unfilled() {
		all[fmt.Sprintf("%s: %.120v", r.piece.Path, t)] = unfilled
	}
	return all
}

// add adds other pieces of the files.
func (u unfilledFiles) add(pieces unfilledFiles) {
	for where, piece := range pieces {
		if known, ok := u[where]; ok {
			isFilled := func(field string) bool { return !slices.Contains(known.Fields, field) }
			piece.Fields = slices.DeleteFunc(slices.Clone(piece.Fields), isFilled)
			piece.Objects += known.Objects
		}
		u[where] = piece
	}
}

// check needs all pieces of the files.
func (u unfilledFiles) check() error {
	for _, where := range slices.Sorted(maps.Keys(u)) {
		if file := u[where]; file.Objects >= minEmptied && len(file.Fields) > 0 {
			return errUnfilled(where, file.Fields)
		}
	}
	return nil
}
