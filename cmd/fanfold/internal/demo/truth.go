package demo

import (
	"bytes"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/docs/examples/textfiles"
)

// reference is the expected result. It comes from a simple loop over whole files that shares no
// code with the tasks.
type reference struct {
	counts map[string]uint64
	files  map[string][]int // file numbers, ascending

	nonUTF8      int   // number of files that are not valid UTF-8
	firstNonUTF8 error // describes the first such file
}

// sequential computes the reference by reading the corpus one file at a time.
func sequential(corpus *textfiles.Corpus) (*reference, error) {
	t := &reference{counts: make(map[string]uint64), files: make(map[string][]int)}
	for n := range corpus.Files {
		text, err := readFile(corpus.Path(n))
		if err != nil {
			return nil, err
		}
		if !utf8.Valid(text) {
			t.nonUTF8++
			if t.nonUTF8 == 1 {
				_, err := userinput.Text(text)
				t.firstNonUTF8 = fmt.Errorf("%s: %w", corpus.Files[n], err)
			}
		}
		for _, field := range bytes.FieldsFunc(text, notLetter) {
			word := string(field)
			t.counts[word]++
			if files := t.files[word]; len(files) == 0 || files[len(files)-1] != n {
				t.files[word] = append(files, n)
			}
		}
	}
	return t, nil
}

func readFile(path string) ([]byte, error) {
	file, err := textfiles.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.NewSectionReader(file, 0, file.Size()))
}

// notLetter reports whether c is outside A-Z and a-z. Invalid UTF-8 decodes to U+FFFD, so it
// separates words too.
func notLetter(c rune) bool { return (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') }

// compareSequential compares the results with the reference, which it computes on the first call.
func (r *run) compareSequential(counts map[string]uint64, index map[string][]int) error {
	took := ""
	if r.reference == nil {
		started := time.Now()
		found, err := sequential(r.corpus)
		if err != nil {
			return fmt.Errorf("the sequential run: %w", err)
		}
		r.reference = found
		if found.nonUTF8 > 0 {
			r.note("  %d text file(s) are not UTF-8; only their letters A to Z form words: %v", found.nonUTF8, found.firstNonUTF8)
		}
		took = ", which took " + output.Duration(time.Since(started))
	}
	if err := r.reference.compareCounts(counts); err != nil {
		return fmt.Errorf("the word count differs from the sequential one: %w", err)
	}
	if err := r.reference.compareIndex(r.corpus, index); err != nil {
		return fmt.Errorf("the inverted index differs from the sequential one: %w", err)
	}
	var words uint64
	for _, n := range r.reference.counts {
		words += n
	}
	r.note("  equal: the word count and index match a sequential run (%d words, %d distinct%s)", words, len(counts), took)
	return nil
}

func (t *reference) compareCounts(counts map[string]uint64) error {
	for word, want := range t.counts {
		if got := counts[word]; got != want {
			return fmt.Errorf("%q occurs %d times and was counted %d times", truncateWord(word), want, got)
		}
	}
	for word, got := range counts {
		if _, ok := t.counts[word]; !ok {
			return fmt.Errorf("%q does not occur and was counted %d times", truncateWord(word), got)
		}
	}
	return nil
}

func (t *reference) compareIndex(corpus *textfiles.Corpus, index map[string][]int) error {
	if len(index) != len(t.files) {
		return fmt.Errorf("there are %d distinct words, but the index has %d", len(t.files), len(index))
	}
	for word, want := range t.files {
		got := index[word]
		if len(got) != len(want) {
			return fmt.Errorf("%q is in %d files and the index has %d", truncateWord(word), len(want), len(got))
		}
		for i := range want {
			if got[i] != want[i] {
				return fmt.Errorf("%q is in %s and the index says file %d", truncateWord(word), corpus.Files[want[i]], got[i])
			}
		}
	}
	return nil
}

// truncateWord shortens a very long word for display.
func truncateWord(word string) string {
	const most = 60
	if len(word) > most {
		return word[:most] + "..."
	}
	return word
}
