package streams

import "bytes"

// maxOrigins limits what a step remembers for warnings.
const maxOrigins = 2000

// origin is a sub-step that has appended, or else a stream with values from outside of sub-steps.
type origin struct{ subStep, stream string }

// NoteOrigin notes the sub-step of a value, or "". It reports the step's first value of a sub-step
// that follows one without, in the same stream.
func (w *Writer) NoteOrigin(stream, subStep string) (firstMixed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	step := w.step
	from := origin{stream: stream}
	if subStep != "" {
		firstMixed = step.origins[from] && !step.mixed
		step.mixed = step.mixed || firstMixed
		from = origin{subStep: subStep}
	}
	if step.origins == nil {
		step.origins = map[origin]bool{}
	}
	if len(step.origins) < maxOrigins {
		step.origins[from] = true
	}
	return firstMixed
}

// HasValuesOf reports whether a sub-step of the running step has appended in this attempt.
func (w *Writer) HasValuesOf(subStep string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.step.origins[origin{subStep: subStep}]
}

// NoteReplacement reports the step's first value that has U+FFFD, which JSON puts in the place of
// invalid UTF-8.
func (w *Writer) NoteReplacement(value []byte) (first bool) {
	if !bytes.Contains(value, []byte(`\ufffd`)) && !bytes.ContainsRune(value, '\ufffd') {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	first = !w.step.replaced
	w.step.replaced = true
	return first
}
