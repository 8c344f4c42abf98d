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

// truth is what a plain program finds: one loop over whole files, none of the code of the tasks.
type truth struct {
	counts map[string]uint64
	files  map[string][]int // ascending

	foreign int   // files that are not UTF-8
	because error // the first of them
}

// sequential reads the corpus file by file.
func sequential(corpus *textfiles.Corpus) (*truth, error) {
	t := &truth{counts: make(map[string]uint64), files: make(map[string][]int)}
	for n := range corpus.Files {
		text, err := whole(corpus.Path(n))
		if err != nil {
			return nil, err
		}
		if !utf8.Valid(text) {
			if t.foreign++; t.foreign == 1 {
				_, err := userinput.Text(text)
				t.because = fmt.Errorf("%s: %w", corpus.Files[n], err)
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

// whole reads a file.
func whole(path string) ([]byte, error) {
	file, err := textfiles.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.NewSectionReader(file, 0, file.Size()))
}

// notLetter is false for A-Z and a-z. Bytes that are no UTF-8 come as U+FFFD, which is no letter either.
func notLetter(c rune) bool { return (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') }

// compareSequential makes the sequential run, once, and compares.
func (r *run) compareSequential(counts map[string]uint64, index map[string][]int) error {
	took := ""
	if r.truth == nil {
		started := time.Now()
		found, err := sequential(r.corpus)
		if err != nil {
			return fmt.Errorf("the sequential run: %w", err)
		}
		r.truth = found
		if found.foreign > 0 {
			r.note("  %d text file(s) are not UTF-8; only their letters A to Z form words: %v", found.foreign, found.because)
		}
		took = ", which took " + output.Duration(time.Since(started))
	}
	if err := r.truth.compareCounts(counts); err != nil {
		return fmt.Errorf("the word count differs from the sequential one: %w", err)
	}
	if err := r.truth.compareIndex(r.corpus, index); err != nil {
		return fmt.Errorf("the inverted index differs from the sequential one: %w", err)
	}
	var words uint64
	for _, n := range r.truth.counts {
		words += n
	}
	r.note("  equal: the word count and index match a sequential run (%d words, %d distinct%s)", words, len(counts), took)
	return nil
}

func (t *truth) compareCounts(counts map[string]uint64) error {
	for word, want := range t.counts {
		if got := counts[word]; got != want {
			return fmt.Errorf("%q occurs %d times and was counted %d times", shortened(word), want, got)
		}
	}
	for word, got := range counts {
		if _, ok := t.counts[word]; !ok {
			return fmt.Errorf("%q does not occur and was counted %d times", shortened(word), got)
		}
	}
	return nil
}

func (t *truth) compareIndex(corpus *textfiles.Corpus, index map[string][]int) error {
	if len(index) != len(t.files) {
		return fmt.Errorf("there are %d distinct words, but the index has %d", len(t.files), len(index))
	}
	for word, want := range t.files {
		got := index[word]
		if len(got) != len(want) {
			return fmt.Errorf("%q is in %d files and the index has %d", shortened(word), len(want), len(got))
		}
		for i := range want {
			if got[i] != want[i] {
				return fmt.Errorf("%q is in %s and the index says file %d", shortened(word), corpus.Files[want[i]], got[i])
			}
		}
	}
	return nil
}

// shortened keeps a monstrous word out of an error message.
func shortened(word string) string {
	const most = 60
	if len(word) > most {
		return word[:most] + "..."
	}
	return word
}
