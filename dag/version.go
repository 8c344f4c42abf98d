package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
)

// ForVersion returns an error if the graph, which was decoded from data, uses features that a
// cluster at the given version lacks. Some of that cluster's nodes may run an older release, and
// all replicas must answer a submission identically.
func (g *Graph) ForVersion(version uint32, data []byte) error {
	const maxRefs = 1_000 // at version 1
	var p problems
	needs := func(since uint32, place *Step, format string, args ...any) {
		if version < since {
			p.addf(place, format+" version %d of the cluster: %s", append(args, since, upgradeRule)...)
		}
	}
	refs := func(place *Step, n int) {
		if n > maxRefs {
			needs(2, place, "refers to %d steps, and more than %d need", n, maxRefs)
		}
	}
	// Check the field names, because an older release rejects an unknown field even if it is false
	// or null.
	fields := make(map[string]bool)
	if err := checkKeys(newWindow(Bytes(data)), data, fields); err != nil {
		return err
	}
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		needs(fieldsSince[field], nil, "%s needs", field)
	}
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Waits() {
			needs(3, s, "the kind %s needs", s.Kind)
		}
		if s.Kind == StepTask && s.Options.Settled {
			needs(3, s, "settled is for a map, until")
		}
		if version < 5 && s.catchesChildFailure() {
			needs(5, s, "settled and tolerate on a child job need")
		}
		refs(s, len(g.deps[i]))
	}
	named := map[string]bool{}
	g.Output.walk(func(e *Expr) {
		if e.Op == OpStep {
			named[e.Step] = true
		}
	})
	refs(outputPlace, len(named))
	return p.join()
}

// ForVersion1 is ForVersion(1, data).
func (g *Graph) ForVersion1(data []byte) error { return g.ForVersion(1, data) }

// fieldsSince maps each field that was added to the stored form after version 1 to the cluster
// version that introduced it. Later operators need no entries, because each has a field of its own.
var fieldsSince = map[string]uint32{
	"run_all": 2,

	"again": 3, "any": 3, "at": 3, "copy_slow": 3, "delay_ms": 3, "detached": 3, "graph": 3,
	"is": 3, "late_fails": 3, "let_run": 3, "need": 3, "need_milli": 3, "not": 3,
	"subject": 3, "undo": 3, "until": 3, "when": 3, "within_ms": 3,

	"tolerate_milli": 4,

	"finally": 5, "job_timeout_ms": 5, "plan_queue": 5, "plan_scope": 5,

	"as": 6, "durable": 6, "partition_as": 6, "lock_by": 6, "lock_scope": 6,

	"at_most_once": 7,

	"undo_uncertain": 9,
}

const upgradeRule = "when all nodes run this release, say `fanfold cluster upgrade finish`"

// Version4Error returns the error with which release 0.2 rejects an encoded graph, or nil if that
// release can decode it. A job stores the error of a rejected plan in the replicated state, so
// until the cluster is at version 5, every replica must produce the text of that release.
func Version4Error(data []byte) error { return olderError(data, 4) }

// Version5Error is Version4Error for release 0.3, and for clusters below version 6.
func Version5Error(data []byte) error { return olderError(data, 5) }

// Version6Error is Version4Error for release 0.4, and for clusters below version 7.
func Version6Error(data []byte) error { return olderError(data, 6) }

// Version8Error is Version4Error for releases 0.5 and 0.6, and for clusters below version 9.
func Version8Error(data []byte) error { return olderError(data, 8) }

// olderError decodes a graph as the release of an older cluster version. It renames the later
// fields, so that encoding/json rejects them at the same point, and restores the names in the
// error. The fields of version 5 are left to rejectLaterField.
func olderError(data []byte, version uint32) error {
	swap := make(map[string]string)
	var texts []string
	for _, field := range slices.Sorted(maps.Keys(fieldsSince)) {
		if fieldsSince[field] > max(version, 5) {
			other := "_" + field[1:]
			swap[field], swap[other] = other, field
			for _, format := range []string{"unknown field %q", "the field %q is repeated"} {
				a, b := portable.Sprintf(format, field), portable.Sprintf(format, other)
				texts = append(texts, a, b, b, a)
			}
		}
	}
	if len(data) <= MaxEncoded && json.Valid(data) {
		data = bytes.Clone(data)
		renameFields(newWindow(Bytes(data)), data, swap)
	}
	_, err := decode(data, 0, version == 4)
	if err == nil {
		return nil
	}
	if text := strings.NewReplacer(texts...).Replace(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// renameFields replaces field names by others of the same length, except in constants. w must be a
// window over data, which must be valid JSON.
func renameFields(w *window, data []byte, names map[string]string) {
	opened, err := w.scalarOrOpen()
	if err != nil || opened == 0 {
		return
	}
	empty, err := w.first(opened)
	for more := !empty; more && err == nil; more, err = w.separator(opened) {
		field := ""
		if opened == '{' {
			field = string(data[w.member[0]:w.member[1]])
			copy(data[w.member[0]:], names[field])
		}
		if field != "value" && field != "is" {
			renameFields(w, data, names)
		} else if w.value(0) != nil {
			return
		}
	}
}

// rejectLaterField fails as encoding/json does on the first field that release 0.2 does not know.
// It reads one value, which must be valid JSON. Child graphs are checked when they are decoded.
func rejectLaterField(dec *json.Decoder) error {
	open, err := dec.Token()
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}
	for dec.More() {
		var field string
		if open == json.Delim('{') {
			key, err := dec.Token()
			if err != nil {
				return err
			}
			field, _ = key.(string)
		}
		switch {
		case fieldsSince[field] > 4:
			return unknownField(field)
		case field == "graph" || field == "value" || field == "is":
			err = dec.Decode(new(json.RawMessage))
		default:
			err = rejectLaterField(dec)
		}
		if err != nil {
			return err
		}
	}
	_, err = dec.Token()
	return err
}

// catchesChildFailure reports whether the step, or a step of its child workflow at any depth,
// continues after a child job has failed.
func (s *Step) catchesChildFailure() bool {
	if s.Child() && (s.Options.Settled || s.Options.Tolerant()) {
		return true
	}
	if s.Graph == nil {
		return false
	}
	child, err := Decode(s.Graph)
	for i := 0; err == nil && i < len(child.Steps); i++ {
		if child.Steps[i].catchesChildFailure() {
			return true
		}
	}
	return false
}
