package filemap

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
)

// input is one file, line or combination of values for which the command runs.
type input struct {
	key    string   // identifies it in the job and in the journal
	values []string // one for each source or column
	number int      // the value of {#}, starting at 1
	listed string   // for --input, the file's stamp when it was listed
	target string   // its file in --output, or ""

	// Guarded by runner.mu.
	done     *record // nil until it has succeeded
	printed  bool
	err      error // of the last failed attempt
	failures int
	gaveUp   bool // no further attempt follows in this run
}

func (in *input) String() string { return strings.Join(in.values, " ") }

// inputs is the ordered list of all inputs.
type inputs struct {
	list    []*input
	byKey   map[string]*input
	files   bool // the inputs are files that match --input
	bucket  bool // those files are objects in a bucket
	columns int  // how many positional placeholders there are

	numbered []string // keys whose newly assigned numbers are not yet in the journal
}

func (c *Config) inputs(ctx context.Context) (*inputs, error) {
	all := &inputs{files: c.Pattern != "", bucket: inBucket(c.Pattern)}
	if all.files {
		found, ignored, err := data.FindAndCount(ctx, c.Pattern)
		if err != nil {
			return nil, exit.With(exit.Usage, "quote the pattern so that the shell does not expand it", err)
		}
		if ignored > 0 {
			fmt.Fprintf(c.Err, "system files ignored: %d\n", ignored)
		}
		for _, f := range found {
			all.list = append(all.list, &input{values: []string{f.Name}, listed: stamp(f)})
		}
		return all, nil
	}
	rows, err := c.rows()
	for _, row := range rows {
		all.list = append(all.list, &input{values: row})
		if len(c.Sources) > 0 || c.Columns != nil {
			all.columns = max(all.columns, len(row))
		}
	}
	return all, err
}

// index numbers the inputs and gives each a unique key.
func (all *inputs) index() {
	all.byKey = make(map[string]*input, len(all.list))
	for i, in := range all.list {
		in.number, in.key = i+1, keyOf(in.values)
		if all.byKey[in.key] != nil {
			in.key = fmt.Sprintf("%q#%d", in.key, in.number)
		}
		all.byKey[in.key] = in
	}
}

func keyOf(values []string) string {
	if len(values) == 1 {
		return encodeName(values[0])
	}
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = strconv.Quote(value)
	}
	return strings.Join(quoted, " ")
}

// encodeName makes a name safe for JSON. A name that is not valid UTF-8, or that starts with a
// quotation mark, becomes a Go string literal.
func encodeName(name string) string {
	if utf8.ValidString(name) && !strings.HasPrefix(name, `"`) {
		return name
	}
	return strconv.Quote(name)
}

// decodeName reverses encodeName.
func decodeName(name string) string {
	if strings.HasPrefix(name, `"`) {
		if path, err := strconv.Unquote(name); err == nil {
			return path
		}
	}
	return name
}

// stamp returns a string that identifies a file's version: its size, and its ETag or modification
// time.
func stamp(f data.Entry) string {
	if f.ETag != "" {
		return encodeName(fmt.Sprintf("%d %s", f.Size, f.ETag))
	}
	return fmt.Sprintf("%d %d", f.Size, f.Changed.UnixNano())
}

// stamps returns the current stamp of each value, or "" for one that names no regular file.
func (all *inputs) stamps(in *input) []string {
	if all.bucket {
		return []string{in.listed}
	}
	stamps := make([]string, len(in.values))
	for i, value := range in.values {
		if info, err := os.Stat(value); err == nil && info.Mode().IsRegular() {
			stamps[i] = stamp(data.Entry{Size: info.Size(), Changed: info.ModTime()})
		}
	}
	return stamps
}

// changed reports whether one of the input's files differs from its stamp. A deleted file
// does not count as changed, because running the command again could only fail.
func (all *inputs) changed(in *input, recorded []string) bool {
	for i, now := range all.stamps(in) {
		if i < len(recorded) && now != "" && now != recorded[i] {
			return true
		}
	}
	return false
}

// deleted reports whether one of the input's files existed and is gone.
func (all *inputs) deleted(in *input, recorded []string) bool {
	for i, now := range all.stamps(in) {
		if i < len(recorded) && now == "" && recorded[i] != "" {
			return true
		}
	}
	return false
}

// pending returns the inputs that have not succeeded.
func (all *inputs) pending() (list []*input) {
	for _, in := range all.list {
		if in.done == nil {
			list = append(list, in)
		}
	}
	return list
}
