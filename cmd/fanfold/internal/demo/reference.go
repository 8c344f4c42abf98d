package demo

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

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

const (
	// The pipeline sorts every word of every file, so it runs only on a corpus within these limits.
	maxShellBytes = 64 << 20
	maxShellFiles = 2000

	pipeline = `tr -cs 'A-Za-z' '\n' | sort | uniq -c`
)

// compareShell counts the words of each file with the shell pipeline, and compares the sums with
// counts.
func (r *run) compareShell(ctx context.Context, counts map[string]uint64) error {
	for _, tool := range []string{"sh", "tr", "sort", "uniq"} {
		if _, err := exec.LookPath(tool); err != nil {
			r.note("  not compared with %s: %s is not installed", pipeline, tool)
			return nil
		}
	}
	if r.corpus.Bytes > maxShellBytes || len(r.corpus.Files) > maxShellFiles {
		r.note("  not compared with %s: the corpus is too large", pipeline)
		return nil
	}
	started := time.Now()
	found := make([]map[string]uint64, len(r.corpus.Files))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(2)
	for n := range r.corpus.Files {
		group.Go(func() (err error) {
			found[n], err = shellCount(ctx, r.corpus.Path(n))
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("%s: %w", pipeline, err)
	}
	sum := &reference{counts: make(map[string]uint64)}
	for _, one := range found {
		for word, n := range one {
			sum.counts[word] += n
		}
	}
	if err := sum.compareCounts(counts); err != nil {
		return fmt.Errorf("the word count differs from that of %s: %w", pipeline, err)
	}
	r.note("  equal: the word count matches %s, run on each file (%s)", pipeline, output.Duration(time.Since(started)))
	return nil
}

// shellCount runs the pipeline on one file. It ignores the empty word that tr produces when a file
// does not start with a letter.
func shellCount(ctx context.Context, path string) (map[string]uint64, error) {
	file, err := textfiles.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	cmd := exec.CommandContext(ctx, "sh", "-c", pipeline)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	cmd.Stdin = io.NewSectionReader(file, 0, file.Size())
	out, err := cmd.Output()
	if err != nil {
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(failed.Stderr))
		}
		return nil, err
	}
	counts := make(map[string]uint64)
	lines := bufio.NewReader(bytes.NewReader(out))
	for {
		line, err := lines.ReadString('\n')
		if line == "" && err != nil {
			return counts, nil
		}
		number, word, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.ParseUint(number, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("uniq printed %q", line)
		}
		if word != "" {
			counts[word] = n
		}
	}
}
