package filemap

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
)

// inputs are what the command runs for, in order, and where what it makes of each goes.
type inputs struct {
	list    []string       // as the cluster knows them: see wired
	numbers map[string]int // from 1
	root    string         // folder that all files are below
	output  string
	ext     string
}

func (c *Config) inputs(ctx context.Context) (*inputs, error) {
	in := &inputs{numbers: map[string]int{}, output: c.Output, ext: c.Ext}
	if c.Pattern != "" {
		found, err := data.Find(ctx, c.Pattern)
		if err != nil {
			return nil, exit.With(exit.Usage, "quote the pattern so that the shell does not expand it", err)
		}
		for _, f := range found {
			in.list = append(in.list, wired(f.Name))
		}
		in.root = rootOf(c.Pattern)
	} else {
		from := c.In
		if c.Lines != "-" {
			file, err := os.Open(c.Lines)
			if err != nil {
				return nil, exit.With(exit.Usage, "", err)
			}
			defer file.Close()
			from = file
		}
		var err error
		if in.list, err = readLines(from); err != nil {
			return nil, fmt.Errorf("read the lines: %w", err)
		}
		for i, line := range in.list {
			in.list[i] = wired(line)
		}
		if len(in.list) == 0 {
			return nil, exit.Usagef("the input has no lines")
		}
	}
	targets := map[string]string{}
	for i, name := range in.list {
		if in.numbers[name] == 0 {
			in.numbers[name] = i + 1
		}
		if in.output != "" {
			to := in.target(name)
			if other, taken := targets[to]; taken {
				return nil, exit.Usagef("%q and %q would both be written to %s", other, name, to)
			}
			targets[to] = name
		}
	}
	return in, nil
}

// wired is an input as JSON can carry it: one that is not UTF-8 is quoted as Go does it.
func wired(name string) string {
	if utf8.ValidString(name) && !strings.HasPrefix(name, `"`) {
		return name
	}
	return strconv.Quote(name)
}

// path is the input itself.
func (in *inputs) path(name string) string { return unwired(name) }

func unwired(name string) string {
	if strings.HasPrefix(name, `"`) {
		if path, err := strconv.Unquote(name); err == nil {
			return path
		}
	}
	return name
}

// lineMax bounds a line: it is an argument of a command.
const lineMax = 128 << 10

func readLines(from io.Reader) (lines []string, err error) {
	scanner := bufio.NewScanner(from)
	scanner.Buffer(nil, lineMax)
	for scanner.Scan() {
		if line := strings.TrimSuffix(scanner.Text(), "\r"); line != "" {
			lines = append(lines, line)
		}
	}
	return lines, scanner.Err()
}

// rootOf is the folder that a pattern begins with.
func rootOf(pattern string) string {
	if info, err := os.Stat(pattern); err == nil && info.IsDir() {
		return pattern
	}
	if i := strings.IndexAny(pattern, `*?[\{`); i >= 0 {
		pattern = pattern[:i] + "x"
	}
	return filepath.Dir(pattern)
}

// target is where the output of an input goes: as it lies below the pattern's folder, so it lies below the output's. Lines that are
// no paths become names of files.
func (in *inputs) target(name string) string {
	name = in.path(name)
	below := strings.ReplaceAll(name, string(filepath.Separator), "_")
	if in.root != "" {
		if rel, err := filepath.Rel(in.root, name); err == nil {
			below = rel
		}
	}
	if in.ext != "" {
		below = strings.TrimSuffix(below, filepath.Ext(below)) + "." + strings.TrimPrefix(in.ext, ".")
	}
	return filepath.Join(in.output, below)
}

// unfinished is where the commands of a job write. It goes with the job's end.
func (in *inputs) unfinished(job string) string { return filepath.Join(in.output, ".fanfold-"+job) }
