package filemap

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
)

const (
	maxLine         = 128 << 10 // limited because a line becomes a command argument
	maxCombinations = 5_000_000
	// As in data.Lines, a lone carriage return ends a line if this many bytes have no line feed.
	lineEndSample = 64 << 10
)

// Source is a list of values from the command line or from a file.
type Source struct {
	Values []string
	File   string // "-" is standard input; "" means Values
	Linked bool   // paired with the previous source instead of combined with it
}

// SplitSources separates a command from the sources that follow it after :::, ::::, :::+ and ::::+.
func SplitSources(args []string) (command []string, sources []Source, err error) {
	next := func(args []string) int {
		i := slices.IndexFunc(args, func(arg string) bool { return slices.Contains([]string{":::", "::::", ":::+", "::::+"}, arg) })
		if i < 0 {
			return len(args)
		}
		return i
	}
	command, args = args[:next(args)], args[next(args):]
	for len(args) > 0 {
		separator, words := args[0], args[1:1+next(args[1:])]
		args = args[1+len(words):]
		kind, linked := strings.CutSuffix(separator, "+")
		switch {
		case len(words) == 0:
			return nil, nil, exit.Usagef("nothing follows %s", separator)
		case kind == ":::":
			sources = append(sources, Source{Values: words, Linked: linked})
		case slices.Contains(words, ""):
			return nil, nil, exit.Usagef("a file name after %s is empty", separator)
		default:
			for _, file := range words {
				sources = append(sources, Source{File: file, Linked: linked})
			}
		}
	}
	return command, sources, nil
}

// rows returns the values of each input.
func (c *Config) rows() ([][]string, error) {
	sources, skipEmpty := c.Sources, c.SkipEmpty
	if len(sources) == 0 {
		sources, skipEmpty = []Source{{File: c.Lines}}, true
	}
	var groups [][][]string
	stdinUsed := false
	for _, s := range sources {
		if s.File == "-" && stdinUsed {
			return nil, exit.Usagef("standard input (-) can be only one of the sources")
		}
		stdinUsed = stdinUsed || s.File == "-"
		rows, err := c.read(s, skipEmpty)
		switch last := len(groups) - 1; {
		case err != nil:
			return nil, err
		case !s.Linked && (!c.Link || last < 0):
			groups = append(groups, rows)
		case last < 0:
			return nil, exit.Usagef(":::+ and ::::+ must follow another source")
		case len(groups[last]) != len(rows):
			return nil, errUnpaired(len(groups[last]), len(rows))
		default:
			groups[last] = zip(groups[last], rows)
		}
	}
	rows := groups[0]
	for _, group := range groups[1:] {
		if len(rows) > maxCombinations/len(group) {
			return nil, exit.Usagef("the sources have more than %d combinations", maxCombinations)
		}
		combined := make([][]string, 0, len(rows)*len(group))
		for _, first := range rows {
			for _, second := range group {
				combined = append(combined, slices.Concat(first, second))
			}
		}
		rows = combined
	}
	return rows, nil
}

func errUnpaired(first, second int) error {
	return exit.Usagef("cannot pair a source of %d values with one of %d: give them equal lengths", first, second)
}

// zip joins the rows of two lists of equal length pairwise.
func zip(a, b [][]string) [][]string {
	for i := range a {
		a[i] = slices.Concat(a[i], b[i])
	}
	return a
}

func (c *Config) read(s Source, skipEmpty bool) (rows [][]string, err error) {
	values := s.Values
	if s.File != "" {
		if values, err = c.readLines(s.File); err != nil {
			return nil, exit.With(exit.Usage, "", err)
		}
	}
	for _, value := range values {
		if value == "" && skipEmpty {
			continue
		}
		row := []string{value}
		if c.Columns != nil && value != "" {
			row = c.Columns.Split(value, -1)
			for i := range row {
				row[i] = strings.TrimSpace(row[i])
			}
		}
		if slices.ContainsFunc(row, func(v string) bool { return strings.Contains(v, "\x00") }) {
			const hint = "add -0 to read the output of find -print0, or --encoding utf-16le for UTF-16"
			return nil, exit.With(exit.Usage, hint, errors.New("the input contains a NUL byte"))
		}
		rows = append(rows, row)
	}
	if len(rows) == 0 && s.File != "" && s.File != "-" {
		return nil, exit.Usagef("%s has no lines", s.File)
	} else if len(rows) == 0 {
		return nil, exit.Usagef("the input has no lines")
	}
	return rows, nil
}

func (c *Config) readLines(path string) (lines []string, err error) {
	from := c.In
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		from = file
	}
	decoder, err := exportjob.Decoder(c.Encoding)
	if err != nil {
		return nil, err
	}
	// PowerShell writes UTF-16, and other Windows programs a byte order mark.
	text := bufio.NewReaderSize(transform.NewReader(from, unicode.BOMOverride(decoder)), lineEndSample)
	delimiter := []byte(cmp.Or(c.Delimiter, "\n"))
	head, err := text.Peek(lineEndSample)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if c.Delimiter == "" && !bytes.Contains(head, delimiter) && bytes.Contains(head, []byte("\r")) {
		delimiter = []byte("\r")
	}
	scanner := bufio.NewScanner(text)
	scanner.Buffer(nil, maxLine)
	if string(delimiter) != "\n" {
		scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
			if i := bytes.Index(data, delimiter); i >= 0 {
				return i + len(delimiter), data[:i], nil
			} else if atEOF && len(data) > 0 {
				return len(data), data, nil
			}
			return 0, nil, nil
		})
	}
	for scanner.Scan() {
		if c.Encoding != "" && strings.Contains(scanner.Text(), "\uFFFD") { // a decoder's mark for damage
			return nil, fmt.Errorf("line %d of the input is not valid %s: check --encoding", len(lines)+1, c.Encoding)
		}
		lines = append(lines, scanner.Text())
	}
	if errors.Is(scanner.Err(), bufio.ErrTooLong) {
		return nil, fmt.Errorf("line %d of the input is longer than %d KiB (if NUL bytes separate the inputs, add -0)", len(lines)+1, maxLine>>10)
	}
	return lines, scanner.Err()
}
