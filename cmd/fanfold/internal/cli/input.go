package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// maxFileBytes exceeds the size of any valid input file: the largest value is 64 MiB, or twice that
// in UTF-16.
const maxFileBytes = 256 << 20

// maxPlainBytes is the limit for a stream that needs no conversion: the largest value, and some
// white space around it.
const maxPlainBytes = wire.MaxValue + 64<<10

// ReadFile reads a file, or standard input for "-". limit describes the size limit of the contents,
// for the error about a file that is too large.
func (a *App) ReadFile(name, limit string) ([]byte, error) {
	tooLarge := func(size string) error {
		return exit.With(exit.Usage, "nothing was stored", fmt.Errorf("%s is %s bytes; %s", FileName(name), size, limit))
	}
	in := a.In
	most := maxPlainBytes
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, exit.With(exit.Usage, "", err)
		}
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			if info.Size() > maxFileBytes {
				return nil, tooLarge(fmt.Sprint(info.Size()))
			}
			most = maxFileBytes // it has an end, and the caller's error can then state its exact size
		}
		in = file
	}
	raw, err := io.ReadAll(io.LimitReader(in, int64(most)+1))
	if err == nil && len(raw) > most && userinput.Shrinks(raw) {
		most = maxFileBytes
		raw, err = io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(raw), in), maxFileBytes+1))
	}
	if err == nil && len(raw) > most {
		return nil, tooLarge(fmt.Sprint("more than ", wire.MaxValue))
	}
	return raw, exit.With(exit.Usage, "", err)
}

// FileName returns the name of an input file for use in messages.
func FileName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}

// ReadInput reads the value of -i: a JSON document, @FILE, or - for standard input.
func (a *App) ReadInput(text string) ([]byte, error) {
	name, ok := strings.CutPrefix(text, "@")
	if !ok && text != "-" {
		document, err := userinput.Input([]byte(text))
		if err != nil {
			return nil, exit.With(exit.Usage,
				`quote it for the shell, as in -i '{"id":1}'; a JSON string needs its own quotes: -i '"text"'`,
				fmt.Errorf("the input is not valid JSON: %w", err))
		}
		return document, nil
	}
	raw, err := a.ReadFile(name, "the maximum for a job's input is 64 MiB: pass a reference to large data")
	if err != nil {
		return nil, err
	}
	document, err := userinput.Input(raw)
	if err != nil {
		return nil, exit.With(exit.Usage, "fix the file; nothing was stored",
			fmt.Errorf("%s is not valid JSON: %w", FileName(name), err))
	}
	return document, nil
}

// ParseTime parses the value of a time flag into Unix milliseconds. The value is a time with a UTC
// offset, a local time in zone, or a duration from now, such as -24h. It returns 0 for "".
func ParseTime(flag, text string, zone *time.Location) (ms int64, err error) {
	if text == "" {
		return 0, nil
	}
	t, err := userinput.ParseTime(text, time.Now(), zone)
	if err != nil {
		return 0, exit.With(exit.Usage,
			`use a time such as 2026-11-23T08:00:00Z, "2026-11-23 08:00", 2026-11-23, or -24h for a day ago`,
			fmt.Errorf("--%s %w", flag, err))
	}
	return t.UnixMilli(), nil
}

// ParsePast parses the value of a flag such as --since, which is a time or a duration before now,
// into Unix milliseconds. It returns 0 for "".
func ParsePast(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if d, err := userinput.ParseDuration(text); err == nil {
		return time.Now().Add(-d.Abs()).UnixMilli(), nil // -24h and 24h both mean 24 hours ago
	}
	now := time.Now()
	if t, ok := timeToday(text, now); ok {
		if t.After(now) { // reading it as yesterday would turn a mistaken time zone into 23 hours of jobs
			return 0, exit.Usagef("invalid %s %q: it is only %s here; for an earlier day, add its date: \"%s %s\"",
				flag, text, now.Format("15:04 MST"), now.AddDate(0, 0, -1).Format(time.DateOnly), text)
		}
		return t.UnixMilli(), nil
	}
	t, err := userinput.ParseTime(text, now, time.Local)
	if err != nil {
		return 0, exit.Usagef(
			"invalid %s %q: expected a time (2026-01-02T15:04:05Z, 2026-01-02, 14:00) or a duration (24h, 7d)",
			flag, text)
	}
	return t.UnixMilli(), nil
}

// IsTimeOfDay reports whether ParsePast reads a text as a time without a date.
func IsTimeOfDay(text string) bool {
	_, ok := timeToday(text, time.Time{})
	return ok
}

// timeToday parses a time of day, on the date and in the zone of now.
func timeToday(text string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			year, month, day := now.Date()
			return time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), 0, now.Location()), true
		}
	}
	return time.Time{}, false
}

// DemoPath returns the directory in args or, if there is none, the Go source tree.
func DemoPath(ctx context.Context, args []string) (string, error) {
	if len(args) == 1 {
		return args[0], nil
	}
	//lint:ignore SA1019 the go command is asked first
	root := runtime.GOROOT() // known to a binary that was not built with -trimpath
	if out, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output(); err == nil {
		root = strings.TrimSpace(string(out))
	}
	path := filepath.Join(root, "src")
	if _, err := os.Stat(path); root == "" || err != nil {
		return "", exit.With(exit.Usage, "give a directory of text files: fanfold dev --nodes 3 --demo PATH",
			fmt.Errorf("the Go source tree, the demo's default input, was not found on this machine"))
	}
	return path, nil
}
