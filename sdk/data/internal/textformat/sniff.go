package textformat

import (
	"bytes"
	"slices"
)

// sniffRows is how many rows vote on the delimiter.
const sniffRows = 20

// candidate is a possible delimiter, with statistics on how it splits the first rows.
type candidate struct {
	delimiter byte
	cells     int // of the first row
	agree     int // following rows with as many
	split     int // following rows with more than one
	rows      int
}

// sniff detects the delimiter of a file that starts with head. If the first row contains several
// candidates, it prefers the one that gives most following rows the same number of cells, and then
// the most frequent. A vertical bar is common in text, so it is chosen only if there is no other.
//
// titled reports that the first row has no delimiter but most of the following rows do.
func sniff(head []byte, quotes, eof bool) (delimiter byte, titled bool) {
	var all []candidate
	for _, delimiter := range []byte(",;\t|") {
		if bytes.IndexByte(head, delimiter) < 0 {
			continue
		}
		c := try(head, dialect{delimiter, quotes, true}, eof)
		if c.cells > 1 && (delimiter != '|' || len(all) == 0) {
			all = append(all, c)
		}
		titled = titled || 2*c.split > c.rows
	}
	if len(all) == 0 {
		return ',', titled
	}
	return slices.MaxFunc(all, func(a, b candidate) int {
		if a.agree != b.agree {
			return a.agree - b.agree
		}
		return a.cells - b.cells
	}).delimiter, false
}

func try(head []byte, d dialect, eof bool) candidate {
	c, r := candidate{delimiter: d.delimiter}, row{dialect: d}
	for len(head) > 0 && c.rows < sniffRows {
		n := r.parse(head, eof || c.cells == 0) // the start of a very long header is enough
		if n < 0 {
			break
		}
		head = head[n:]
		switch {
		case len(bytes.Trim(r.text, " ")) == 0:
		// An unclosed quote suggests that this delimiter only occurs inside quoted cells.
		case c.cells == 0 && r.stray > 0 && d.delimiter != '\t':
			return c
		case c.cells == 0:
			c.cells = r.cells()
		default:
			c.rows++
			if r.cells() == c.cells {
				c.agree++
			}
			if r.cells() > 1 {
				c.split++
			}
		}
	}
	return c
}
