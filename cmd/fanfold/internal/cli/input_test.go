package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

// endless yields digits forever, and counts them.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = '1'
	}
	e.read += len(p)
	return len(p), nil
}

func TestReadInput_StopsAtTheLimitOfAnInput(t *testing.T) {
	in := new(endless)
	_, err := (&App{In: in}).ReadInput("-")
	if want := "standard input is more than 67108864 bytes"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
	if most := wire.MaxValue + 1<<20; in.read > most {
		t.Errorf("read %d bytes, want at most %d", in.read, most)
	}
}

func TestReadFile_ReadsOnIfTheConversionShortensTheText(t *testing.T) {
	const size = wire.MaxValue + 1<<20
	for _, start := range []string{"\xff\xfe", "\xfe\xff", "[\r\n"} {
		in := io.LimitReader(io.MultiReader(strings.NewReader(start), new(endless)), size)
		if raw, err := (&App{In: in}).ReadFile("-", ""); len(raw) != size {
			t.Errorf("after %q, got %d bytes (%v), want %d", start, len(raw), err, size)
		}
	}
}
