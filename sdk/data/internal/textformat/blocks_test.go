package textformat

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

type textFile string

func (f textFile) Name() string { return "file" }
func (f textFile) Size() int64  { return int64(len(f)) }

func (f textFile) Stream(from, _ int64) io.ReadCloser {
	return io.NopCloser(iotest.HalfReader(strings.NewReader(string(f[from:]))))
}

func TestBlocks_HaveTheLinesOfLinesHoweverTheFileIsSplit(t *testing.T) {
	// The long line puts the ends that follow it on both sides of a buffer's end.
	items := []string{"a", "bc", "\r", "\r", "\r\n", "\n", strings.Repeat("x", 4093)}
	rapid.Check(t, func(t *rapid.T) {
		file := textFile(strings.Join(rapid.SliceOfN(rapid.SampledFrom(items), 1, 12).Draw(t, "items"), ""))
		options := format.Options{SkipLines: rapid.IntRange(0, 1).Draw(t, "skip")}
		cut := rapid.Int64Range(1, file.Size()).Draw(t, "cut")
		read := func(r interface {
			Open(File, format.Options, Range) error
			Next() (bool, error)
			Raw() []byte
		}, part Range, end string) (text string) {
			err := r.Open(file, options, part)
			for more := err == nil; more; {
				if more, err = r.Next(); more {
					text += string(r.Raw()) + end
				}
			}
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
		want := read(new(Lines), Range{To: file.Size()}, "\n")
		got := read(new(Blocks), Range{To: cut}, "") + read(new(Blocks), Range{From: cut, To: file.Size()}, "")
		if got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
