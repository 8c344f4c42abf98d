package textformat

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// CSV reads the rows of a delimited file.
type CSV struct {
	Position
	// Record is the type that the rows are read into. If it is set before Open and is a struct,
	// its fields identify the header below a title.
	Record     reflect.Type
	row        row
	names      []string // nil if the record type names the columns
	header     []byte   // as it is in the file
	titled     bool     // the first row is probably a title
	binding    *binding // nil before the first Read
	single     bool     // the file has one column, so an empty line is a null
	keepsBlank bool     // a row of empty cells is a record
}

// Open reads the header and prepares to read a range of the file. The caller must call Close even
// if it fails.
func (c *CSV) Open(f File, o format.Options, r Range) error {
	if err := c.open(f, o, r); err != nil {
		return err
	}
	c.cr = true // until the first row shows its line break
	if err := c.skipLines(); err != nil {
		return err
	}
	if err := c.detect(); err != nil {
		return err
	}
	if err := c.readHeader(); err != nil {
		return err
	}
	c.keepsBlank = o.KeepBlankRows || (!o.SkipBlankRows && (c.single || c.holdsNulls()))
	if r.From > 0 { // the first range counts the title
		c.Decoder.LinesIgnored = 0
	}
	return c.seek(r, true)
}

// holdsNulls reports whether Record needs no value from a row. Blank rows are then data, as an
// export of such records has them.
func (c *CSV) holdsNulls() bool {
	if c.Record == nil || c.Record.Kind() != reflect.Struct {
		return c.Record != nil
	}
	directories := format.PartitionOf(c.source.Name())
	return !slices.ContainsFunc(format.Fields(c.Record), func(f format.Field) bool {
		return !f.Optional && format.NeedsValue(f.Type) && directories.Find(f.Name) == nil
	})
}

// detect chooses the delimiter.
func (c *CSV) detect() error {
	head, err := c.head()
	if err != nil {
		return err
	}
	o := &c.Decoder.Options
	c.row.dialect = dialect{delimiter: byte(o.Delimiter), quotes: !o.NoQuotes, cr: true}
	chosen := o.Delimiter != 0
	if bytes.HasPrefix(head, []byte("sep=")) && indexEnd(head, true) == 5 && head[4] != '"' { // Excel's hint
		c.row.delimiter = cmp.Or(c.row.delimiter, head[4])
		c.lines++
		chosen = true
		err = c.skipLine(endless)
	} else if !chosen {
		c.row.delimiter, c.titled = sniff(head, c.row.quotes, len(head) < headSize)
	}
	if err == nil && c.Record != nil && c.Record.Kind() == reflect.Struct && !o.NoHeader && len(o.Columns) == 0 {
		err = c.skipTitle(chosen)
	}
	c.Decoder.Semicolons = o.Delimiter == 0 && c.row.delimiter == ';'
	return err
}

// maxTitleLines is how many lines may precede a header.
const maxTitleLines = 20

// skipTitle advances to the first line that has the columns of Record. It does nothing if that is
// the first row, or if there is none. Unless the delimiter was chosen, it is detected from there.
func (c *CSV) skipTitle(chosen bool) error {
	head, err := c.head()
	if err != nil {
		return err
	}
	eof, candidate, first := len(head) < headSize, row{dialect: c.row.dialect}, true
	var above [][]byte // the lines of the title
	for lines := 0; lines <= maxTitleLines && len(head) > 0; lines++ {
		if !first && !chosen {
			candidate.delimiter, _ = sniff(head, candidate.quotes, eof)
		}
		if candidate.parse(head, eof) < 0 {
			return nil
		}
		if !candidate.blank() {
			if c.isHeader(&candidate) {
				if first {
					return nil
				}
				if err := c.checkTitle(above, candidate); err != nil {
					return err
				}
				c.row.delimiter, c.titled, c.Decoder.LinesIgnored = candidate.delimiter, false, int64(lines)
				return c.skip(lines)
			}
			first = false
		}
		end := indexEnd(head, true)
		if end < 0 {
			return nil
		}
		above = append(above, head[:end])
		head = head[afterEnd(head, end, true):]
	}
	return nil
}

// checkTitle returns an error if the lines above a header may be another table, whose rows would be lost.
func (c *CSV) checkTitle(above [][]byte, header row) error {
	columns, title := header.filled(), row{dialect: header.dialect}
	for i, line := range above {
		if title.parse(line, true); title.filled() >= columns {
			return fmt.Errorf("the header is in line %d, but line %d has as many cells, so it may be data: "+
				"set ReadOptions.SkipLines to ignore the lines above the header",
				c.lines+int64(len(above))+1, c.lines+int64(i)+1)
		}
	}
	return nil
}

// isHeader reports whether a row has the columns of Record, even if some are repeated.
func (c *CSV) isHeader(r *row) bool {
	var b binding
	seen := map[string]bool{}
	for i := range r.cells() {
		cell, _ := r.cell(i)
		if name := strings.ToLower(strings.TrimSpace(string(cell))); !seen[name] {
			seen[name], b.names = true, append(b.names, name)
		}
	}
	return b.bindStruct(c.source.Name(), c.Record) == nil
}

// readHeader reads the column names and the line ending from the first row that is not blank.
func (c *CSV) readHeader() error {
	o, end := &c.Decoder.Options, c.end
	c.names, c.end = o.Columns, endless
	defer func() { c.end = end }()
	top, topLine := c.offset(), c.lines
	for {
		if more, err := c.scan(); !more {
			return err
		}
		if len(c.raw) > 0 && (o.NoHeader || !c.row.blank()) {
			break
		}
	}
	c.cr = c.data[c.pos-1] == '\r'
	c.row.cr = c.cr
	c.single = c.row.cells() == 1
	switch n := c.row.cells(); {
	case o.NoHeader && c.single && top >= c.base: // the empty lines so far are nulls
		c.pos, c.lines = int(top-c.base), topLine
		return nil
	case o.NoHeader:
		c.pos, c.lines = int(c.start-c.base), c.before
		return nil
	case n > maxColumns:
		return fmt.Errorf("the header has more than %d columns", maxColumns)
	case c.row.stray > 0 && !c.lenient():
		return fmt.Errorf("header, column %d: %w", c.row.stray, errStrayQuote)
	case len(o.Columns) > 0 && len(o.Columns) != n:
		return fmt.Errorf("the header has %d columns, but ReadOptions.Columns has %d", n, len(o.Columns))
	}
	c.header = bytes.Clone(c.raw)
	for i := len(c.names); i < c.row.cells(); i++ {
		name, _ := c.row.cell(i)
		c.names = append(c.names, string(name))
	}
	c.row.spaced = o.Delimiter == 0 && c.row.allSpaced()
	return nil
}

// scan advances to the next row, even an empty one.
func (c *CSV) scan() (bool, error) {
	c.start, c.before = c.offset(), c.lines
	if c.start >= c.end {
		return false, nil
	}
	for {
		rest := c.data[c.pos:]
		if n := c.row.parse(rest, c.eof); n >= 0 {
			c.raw = c.row.text
			if len(c.raw) > maxLine {
				return false, errTooLong
			}
			c.pos, c.lines = c.pos+n, c.lines+1+c.row.breaks
			return n > 0, nil
		}
		if err := c.fill(); err == errTooLong && indexEnd(c.data, c.cr) >= 0 {
			return false, fmt.Errorf("a quote is not closed within %d MiB: set ReadOptions.NoQuotes if quotes are text", maxLine>>20)
		} else if err != nil {
			return false, err
		}
	}
}

// Next advances to the next row. It skips empty lines, blank rows and the repeated headers of
// concatenated files.
func (c *CSV) Next() (bool, error) {
	for {
		if more, err := c.scan(); !more {
			// The only line of a file may be a record or an error message, and no header.
			if err == nil && c.binding == nil && c.header != nil && c.Record != nil {
				c.binding, err = c.bind(c.Record)
			}
			return false, err
		}
		switch {
		case !c.single && c.row.cells() == 1 && c.row.blank():
		case !c.keepsBlank && c.row.blank():
			c.Decoder.LinesIgnored++
		case len(c.names) > 1 && bytes.Equal(bytes.TrimPrefix(c.raw, []byte(utf8BOM)), c.header):
		default:
			return true, nil
		}
	}
}

// Cut divides a file that was opened whole into ranges that begin at rows. Whether a line break is
// inside quotes depends on everything before it, so Cut reads the file.
func (c *CSV) Cut(size int64) ([]Range, error) { return c.cut(size, c.row.dialect, c.scan) }

// Dialect returns the settings and column names detected at the start of the file, for use in a
// cache key.
func (c *CSV) Dialect() string { return fmt.Sprintf("%v %v %q", c.row.dialect, c.row.spaced, c.names) }

// lenient reports whether an unclosed quote is ordinary text, as it is in most TSV files.
func (c *CSV) lenient() bool { return c.row.delimiter == '\t' && !c.Decoder.StrictQuotes }

var errStrayQuote = errors.New("the quoted cell is not closed, or has a quote that is not doubled: set ReadOptions.NoQuotes if quotes are text")

// check returns a *format.BadRecord if the row does not have the shape of a record.
func (c *CSV) check(names []string) error {
	r := &c.row
	var err error
	switch {
	case r.stray > 0 && !c.lenient():
		return &format.BadRecord{Column: columnName(names, r.stray-1), Err: errStrayQuote}
	case r.cells() != len(names):
		err = fmt.Errorf("the row has %d columns instead of %d", r.cells(), len(names))
		if c.titled {
			err = fmt.Errorf("%w: set ReadOptions.SkipLines if the header is not the first line", err)
		}
	case r.breaks > 0 && c.lenient() && len(names) > 1 && r.equalLines():
		err = errors.New("this is one row with a quoted line break, or several rows with stray quotes: set ReadOptions.StrictQuotes or NoQuotes")
	default:
		return nil
	}
	return &format.BadRecord{Err: err}
}

// columnName returns the name of column i for a message, or its number if it has no name.
func columnName(names []string, i int) string {
	if i >= len(names) || names[i] == "" {
		return strconv.Itoa(i + 1)
	}
	quoted := strconv.Quote(names[i][:min(len(names[i]), 80)])
	return quoted[1 : len(quoted)-1]
}
