package mapreduce

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Form says from what a file has filled a field. Two files disagree if their forms differ. A form
// other than the constants names a type on which the value depends, as in "decimal with scale 2".
type Form string

const (
	// Plain stands for all types that give a field the same values.
	Plain Form = ""
	// Missing means that the field needs a value, and has got none.
	Missing Form = "missing"
	// Unknown agrees with every form: the field has got no value, and needs none.
	Unknown Form = "unknown"
)

// Reading says how one input file has filled the fields of one type.
type Reading struct {
	Record string `json:"record"` // names the input and the type
	File   string `json:"file"`
	// Partial is set if other tasks read other ranges of the file.
	Partial bool `json:"partial,omitempty"`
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
	known = slices.DeleteFunc(slices.Clone(known), func(k Reading) bool { return k.Partial || k.Record != r.Record })
	if r.Partial || len(known) == 0 {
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

// Notices names the fields on which files disagree, with a file of each form.
func (c *Comparison) Notices() (notices Counters) {
	for _, record := range slices.Sorted(maps.Keys(c.byRecord)) {
		for _, field := range listedFields(c.byRecord[record]) {
			filled, lacking := examples(c.byRecord[record], field)
			if len(filled) > 0 && lacking != "" {
				text := fmt.Sprintf("%s: %s has no value in %s, but has one in %s: "+
					"correct the file, or use a pointer if it is optional", record, field, lacking, filled[0].File)
				notices.addNotice(Absent.Label(field, text), 0)
			}
			if len(filled) > 1 {
				notices.addNotice(mixedNotice(record, field, filled), 0)
			}
		}
	}
	return notices
}

// examples returns a file for each of a field's first few forms, and one that lacks it in all ranges.
func examples(readings []Reading, field string) (filled []Reading, lacking string) {
	const maxForms = 4
	fills := map[string]bool{}
	for _, r := range readings {
		form := r.form(field)
		if form == Missing || form == Unknown {
			continue
		}
		fills[r.File] = true
		known := slices.ContainsFunc(filled, func(f Reading) bool { return f.form(field) == form })
		if !known && len(filled) < maxForms {
			filled = append(filled, r)
		}
	}
	for _, r := range readings {
		if r.form(field) == Missing && !fills[r.File] {
			return filled, r.File
		}
	}
	return filled, ""
}

func mixedNotice(record, field string, files []Reading) string {
	// Plain comes last, since it has no name.
	slices.SortFunc(files, func(a, b Reading) int { return cmp.Compare(b.form(field), a.form(field)) })
	var text strings.Builder
	fmt.Fprintf(&text, "%s: the values of %s depend on its column's type", record, field)
	separator := ", which is"
	for _, r := range files {
		fmt.Fprintf(&text, "%s %s in %s", separator, cmp.Or(r.form(field), "another"), r.File)
		separator = ", and"
	}
	return Mixed.Label(field, text.String()+": write the files with one type, or change the field's type or tag")
}
