package textformat

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// maxColumns limits the cells of a CSV row.
const maxColumns = 1_000_000

// dialect is how a CSV file separates its cells and rows.
//
// A cell is quoted if it begins with a quote and its closing quote is followed by a delimiter or a
// line break. Any other quote is text. So a stray quote never swallows the following rows, and the
// end of a row depends only on where it begins.
type dialect struct {
	delimiter byte
	quotes    bool
	cr        bool // a lone carriage return ends a row
}

// row holds the positions of the cells of one row. No cell is copied. Package encoding/csv takes
// three times as long, turns a CRLF in a cell into LF, and lets a stray quote swallow later rows.
type row struct {
	dialect
	text   []byte
	bounds []int32 // cell i is text[bounds[i]+1 : bounds[i+1]]
	quoted []bool  // empty if the row has no quotes
	// stray is the number, from 1, of the first cell with an unclosed quote, or 0.
	stray  int
	breaks int64 // line breaks inside cells
	spaced bool  // the file has a space after each delimiter
	// room is scratch space for unescaping doubled quotes.
	room []byte
}

func (r *row) cells() int { return len(r.bounds) - 1 }

// parse splits the row that data begins with, and returns its size with its line break. It returns
// -1 if the row continues after data.
func (r *row) parse(data []byte, eof bool) int {
	r.bounds, r.quoted = append(r.bounds[:0], -1), r.quoted[:0]
	r.stray, r.breaks = 0, 0
	if r.cr {
		return r.parseCells(data, eof)
	}
	end := bytes.IndexByte(data, '\n')
	if end < 0 && !eof {
		return -1
	}
	if end < 0 || end > maxColumns {
		return r.parseCells(data, eof)
	}
	r.text = data[:end]
	if end > 0 && data[end-1] == '\r' {
		r.text = data[:end-1]
	}
	r.bounds = append(appendIndexes(r.bounds, r.text, r.delimiter), int32(len(r.text)))
	if r.quotes && bytes.IndexByte(r.text, '"') >= 0 && !r.joinQuoted() {
		r.bounds, r.quoted = r.bounds[:1], r.quoted[:0]
		return r.parseCells(data, eof)
	}
	return end + 1
}

// joinQuoted corrects a line that was split at every delimiter, by dropping those in quoted cells.
// It returns false if a cell does not close within the line.
func (r *row) joinQuoted() bool {
	text, bounds, quoted := r.text, r.bounds, r.quoted
	for next := 1; next < len(bounds); next++ {
		open := r.skipPadding(text, int(bounds[len(quoted)])+1)
		isQuoted := open < len(text) && text[open] == '"'
		if isQuoted {
			end, _ := r.closing(text, open, true)
			for int(bounds[next]) < end {
				next++
			}
			if int(bounds[next]) != end {
				return false
			}
		}
		quoted = append(quoted, isQuoted)
		bounds[len(quoted)] = bounds[next]
	}
	r.bounds, r.quoted = bounds[:len(quoted)+1], quoted
	return true
}

// wholeRows returns the size of some complete rows at the start of data, whose rows end with line
// feeds. It looks only at quotes, and stops at one that does not plainly open or close a cell.
func (d dialect) wholeRows(data []byte) (size int) {
	unquoted := 0 // where the text after the last quoted cell begins
	for d.quotes {
		n := bytes.IndexByte(data[unquoted:], '"')
		if n < 0 {
			break
		}
		open := unquoted + n
		end := 0
		if open == 0 || data[open-1] == d.delimiter || data[open-1] == '\n' {
			end, _ = d.closing(data, open, true) // if that is wrong, no line feed follows in data
		}
		if end == 0 {
			data = data[:open]
			break
		}
		if i := bytes.IndexByte(data[unquoted:open], '\n'); i >= 0 {
			size = unquoted + i + 1
		}
		unquoted = end
	}
	if i := bytes.LastIndexByte(data[unquoted:], '\n'); i >= 0 {
		size = unquoted + i + 1
	}
	return size
}

// appendIndexes appends the index of every c in line. Cells are too short to justify a call of
// bytes.IndexByte for each. It gathers the matches of 64 bytes in a bit mask, because a branch on
// the matches of each word is often mispredicted.
func appendIndexes(to []int32, line []byte, c byte) []int32 {
	const (
		block  = 64
		lows   = 0x7f7f7f7f7f7f7f7f
		gather = 0x0002040810204081 // moves the high bit of each byte into the top byte
	)
	pattern, i := uint64(c)*0x0101010101010101, 0
	for ; i < len(line) && i+block <= cap(line); i += block {
		window := (*[block]byte)(line[i : i+block])
		size := min(block, len(line)-i)
		var found uint64
		for at := 0; at < size; at += 8 {
			w := binary.LittleEndian.Uint64(window[at&(block-8):]) ^ pattern
			found |= (^(((w & lows) + lows) | w | lows) * gather >> 56) << (at & (block - 1))
		}
		for found &= 1<<size - 1; found != 0; found &= found - 1 {
			to = append(to, int32(i+bits.TrailingZeros64(found)))
		}
	}
	for ; i < len(line); i++ {
		if line[i] == c {
			to = append(to, int32(i))
		}
	}
	return to
}

// parseCells is the general, slower path of parse, for line breaks in cells and stray quotes.
func (r *row) parseCells(data []byte, eof bool) int {
	for i := 0; ; i++ {
		quoted := false
		if open := r.skipPadding(data, i); r.quotes && open < len(data) && data[open] == '"' {
			end, known := r.closing(data, open, eof)
			if !known {
				return -1
			}
			quoted = end > 0
			if quoted {
				i = end
			} else if r.stray == 0 {
				r.stray = len(r.bounds)
			}
		}
		for i < len(data) && data[i] != r.delimiter && data[i] != '\n' && (data[i] != '\r' || !r.cr) {
			i++
		}
		if len(r.bounds) <= maxColumns+1 {
			r.bounds, r.quoted = append(r.bounds, int32(i)), append(r.quoted, quoted)
		}
		if i == len(data) || data[i] != r.delimiter {
			return r.finish(data, i, eof)
		}
	}
}

// finish ends a row at its line break, or at the end of the data.
func (r *row) finish(data []byte, end int, eof bool) int {
	next := end
	if end < len(data) {
		next = afterEnd(data, end, eof)
	} else if !eof {
		return -1
	}
	if end > 0 && data[end-1] == '\r' {
		end--
	}
	r.text, r.bounds[len(r.bounds)-1] = data[:end], int32(end)
	r.breaks = countEnds(r.text, r.cr)
	return next
}

// skipPadding skips the spaces that may surround a quoted cell. In TSV they are text, and are not
// skipped.
func (d dialect) skipPadding(data []byte, i int) int {
	for i < len(data) && data[i] == ' ' && d.delimiter > ' ' {
		i++
	}
	return i
}

// closing returns the end of the cell whose opening quote is at i, or 0 if it does not close
// properly. known is false if that depends on what follows data.
func (d dialect) closing(data []byte, i int, eof bool) (end int, known bool) {
	for {
		n := bytes.IndexByte(data[i+1:], '"')
		if n < 0 {
			return 0, eof
		}
		i += n + 2
		if i == len(data) || data[i] != '"' {
			break
		}
	}
	i = d.skipPadding(data, i)
	switch {
	case i == len(data), data[i] == '\r' && i+1 == len(data):
		return i, eof
	case data[i] == d.delimiter, data[i] == '\n', data[i] == '\r' && (d.cr || data[i+1] == '\n'):
		return i, true
	}
	return 0, true
}

func (r *row) isQuoted(i int) bool { return i < len(r.quoted) && r.quoted[i] }

// cell returns the text of cell i. A short result is valid only until the next call.
func (r *row) cell(i int) (text []byte, quoted bool) {
	text = r.text[r.bounds[i]+1 : r.bounds[i+1]]
	if r.isQuoted(i) {
		return r.unquote(text), true
	}
	if r.spaced && i > 0 && len(text) > 0 && text[0] == ' ' {
		text = text[1:]
	}
	return text, false
}

func (r *row) unquote(text []byte) []byte {
	text = text[r.skipPadding(text, 0)+1 : bytes.LastIndexByte(text, '"')]
	i := bytes.IndexByte(text, '"')
	if i < 0 {
		return text
	}
	to := r.room[:0]
	if len(text) > blockSize { // a long cell becomes a string without a copy, so it needs its own memory
		to = make([]byte, 0, len(text))
	}
	for ; i >= 0; i = bytes.IndexByte(text, '"') {
		to, text = append(to, text[:i+1]...), text[i+2:]
	}
	to = append(to, text...)
	if cap(to) <= blockSize {
		r.room = to
	}
	return to
}

// allSpaced reports whether every delimiter of the row is followed by a space.
func (r *row) allSpaced() bool {
	for i := 1; i < r.cells(); i++ {
		if at := r.bounds[i] + 1; at == r.bounds[i+1] || r.text[at] != ' ' {
			return false
		}
	}
	return r.cells() > 1
}

// blank reports whether the row has nothing but delimiters and spaces.
func (r *row) blank() bool {
	for _, c := range r.text {
		if c != r.delimiter && c != ' ' && c != '\t' {
			return false
		}
	}
	return true
}

// filled counts the cells that are not empty. Spreadsheets pad a title with empty ones.
func (r *row) filled() (n int) {
	for i := range r.cells() {
		if text, _ := r.cell(i); len(bytes.TrimSpace(text)) > 0 {
			n++
		}
	}
	return n
}

// equalLines reports whether each line of the row has as many delimiters as a whole row.
func (r *row) equalLines() bool {
	for line := range bytes.FieldsFuncSeq(r.text, func(c rune) bool { return c == '\n' || (c == '\r' && r.cr) }) {
		if bytes.Count(line, []byte{r.delimiter}) != r.cells()-1 {
			return false
		}
	}
	return true
}
