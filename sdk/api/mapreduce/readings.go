package mapreduce

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Form says from what a file has filled a field. Two files disagree if their forms differ. A form
// other than the constants names a type on which the value depends, as in "decimal with scale 2".
type Form string

const (
	// Plain stands for all types that give a field the same values.
	Plain Form = ""
	// Unknown agrees with every form: the field has got no value.
	Unknown Form = "unknown"
	// missing is what release 0.9 wrote for a field that needed one.
	missing Form = "missing"
)

// Reading says how one input file has filled the fields of one type.
type Reading struct {
	Record string `json:"record"` // names the input and the type
	File   string `json:"file"`
	// Forms has the fields whose form is not Others. Most files need no entry.
	Forms  map[string]Form `json:"forms,omitempty"`
	Others Form            `json:"others,omitempty"`
}

func (r *Reading) form(field string) Form {
	if form, ok := r.Forms[field]; ok {
		return form
	}
	return r.Others
}

// AddsTo reports whether r can reveal a disagreement that the known readings cannot. A task that
// reads thousands of similar files thus reports one.
func (r *Reading) AddsTo(known []Reading) bool {
	known = slices.DeleteFunc(slices.Clone(known), func(k Reading) bool { return k.Record != r.Record })
	if len(known) == 0 {
		return true
	}
	return slices.ContainsFunc(listedFields(append(known, *r)), func(field string) bool {
		form := r.form(field)
		return form != Unknown && !slices.ContainsFunc(known, func(k Reading) bool { return k.form(field) == form })
	})
}

func listedFields(readings []Reading) []string {
	all := map[string]Form{}
	for _, r := range readings {
		maps.Copy(all, r.Forms)
	}
	return slices.Sorted(maps.Keys(all))
}

// Comparison finds the input files of a job that disagree. Its zero value is empty.
type Comparison struct{ byRecord map[string][]Reading }

// Add adds the files of a task, which may be nil.
func (c *Comparison) Add(t *Task) {
	if t == nil {
		return
	}
	if c.byRecord == nil {
		c.byRecord = map[string][]Reading{}
	}
	for _, r := range t.Readings {
		c.byRecord[r.Record] = append(c.byRecord[r.Record], r)
	}
}

// Err returns an error that names a field on which two files disagree, or nil.
func (c *Comparison) Err() error {
	for _, record := range slices.Sorted(maps.Keys(c.byRecord)) {
		for _, field := range listedFields(c.byRecord[record]) {
			var first *Reading
			for _, r := range c.byRecord[record] {
				switch form := r.form(field); {
				case form == Unknown, form == missing:
				case first == nil:
					first = &r
				case form != first.form(field):
					return fmt.Errorf("%s: the values of %s depend on its column's type, which is %s in %s, "+
						"and %s in %s: write the files with one type, or change the field's type or tag", record, field,
						cmp.Or(first.form(field), "another"), first.File, cmp.Or(form, "another"), r.File)
				}
			}
		}
	}
	return nil
}
