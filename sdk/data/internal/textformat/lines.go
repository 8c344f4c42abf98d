package textformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Lines reads lines. The strings point into buffers that are never overwritten, so no line is
// copied.
type Lines struct{ Position }

// Open prepares to read a range of a file. The caller must call Close even if it fails.
func (l *Lines) Open(f File, o format.Options, r Range) error {
	l.keep = true
	return l.openLines(f, o, r)
}

func (l *Lines) openLines(f File, o format.Options, r Range) error {
	if err := l.open(f, o, r); err != nil {
		return err
	}
	head, err := l.head()
	if err != nil {
		return err
	}
	l.cr = onlyCarriageReturns(head)
	if err := l.skipLines(); err != nil {
		return err
	}
	return l.seek(r, false)
}

// onlyCarriageReturns reports whether the lines at the start of a file end with lone carriage
// returns. If there is any line feed, carriage returns are content, as in a log with a progress
// bar.
func onlyCarriageReturns(head []byte) bool {
	return bytes.IndexByte(head, '\n') < 0 && bytes.IndexByte(head[:min(len(head), headSize-1)], '\r') >= 0
}

// Next advances to the next line.
func (l *Lines) Next() (bool, error) {
	l.start, l.before = l.offset(), l.lines
	if l.start >= l.end {
		return false, nil
	}
	for {
		rest := l.data[l.pos:]
		end, next := indexEnd(rest, l.cr), -1
		if end >= 0 {
			next = afterEnd(rest, end, l.eof)
			if end > 0 && rest[end-1] == '\r' {
				end--
			}
		} else if l.eof {
			end, next = len(rest), len(rest)
		}
		if end > maxLine {
			return false, errTooLong
		}
		if next >= 0 {
			l.raw, l.pos = rest[:end], l.pos+next
			l.lines++
			return next > 0, nil
		}
		if err := l.fill(); err != nil {
			return false, err
		}
	}
}

// Read stores the line in a *string.
func (l *Lines) Read(v any) error {
	line, ok := v.(*string)
	if !ok {
		return fmt.Errorf("a line is read into a string, not into %v", reflect.TypeOf(v).Elem())
	}
	if l.Decoder.Encoding != "" {
		if err := l.Decoder.CheckText(l.raw); err != nil {
			return &format.BadRecord{Err: err}
		}
	}
	*line = unsafe.String(unsafe.SliceData(l.raw), len(l.raw))
	return nil
}

// Cut divides a file that was opened whole into ranges, each with its starting line number.
func (l *Lines) Cut(size int64) ([]Range, error) { return l.cut(size, dialect{}, l.Next) }

// JSONLines reads one JSON document from each line that is not blank.
type JSONLines struct {
	Lines
	doc         []byte
	directories *directories // nil before the first Read
	record      reflect.Type
}

// Open prepares to read a range of a file. The caller must call Close even if it fails.
func (j *JSONLines) Open(f File, o format.Options, r Range) error { return j.openLines(f, o, r) }

// Next advances to the next document.
func (j *JSONLines) Next() (bool, error) {
	for {
		if more, err := j.Lines.Next(); !more {
			return false, err
		}
		j.doc = j.raw
		if len(j.doc) > 0 && j.doc[0] == '{' {
			return true, nil
		}
		// Concatenated files have a byte order mark in the middle.
		j.doc = bytes.TrimPrefix(j.doc, []byte(utf8BOM))
		if len(bytes.TrimSpace(j.doc)) > 0 {
			return true, nil
		}
	}
}

// Read decodes the document into the zeroed record that v points to.
func (j *JSONLines) Read(v any) error {
	if j.directories == nil {
		j.record = reflect.TypeOf(v).Elem()
		j.directories = directoriesOf(j.source.Name(), j.record, func(string) bool { return false })
		j.Decoder.Supplied = format.PartitionOf(j.source.Name())
	}
	if j.doc[0] != '{' && j.record.Kind() == reflect.Struct && string(bytes.TrimSpace(j.doc)) == "null" {
		if _, custom := v.(interface{ UnmarshalJSON([]byte) error }); !custom {
			return &format.BadRecord{Err: errors.New("expected an object, found null")}
		}
	}
	if len(j.directories.all) > 0 { // first, so that the document's own members win
		if err := j.directories.fill(reflect.ValueOf(v).UnsafePointer()); err != nil {
			return err
		}
	}
	err := j.Decoder.JSON(j.doc, v)
	if err != nil && j.doc[0] == '[' {
		return j.arrayError(err)
	}
	return err
}

// arrayError explains why a line that begins with a bracket cannot be decoded. An array of records is
// no BadRecord, because skipping that one line would lose any number of them.
func (j *JSONLines) arrayError(cause error) error {
	isList := j.record.Kind() == reflect.Slice || j.record.Kind() == reflect.Array
	isFirst := j.start <= int64(len(utf8BOM))
	elements := bytes.TrimSpace(j.doc[1:])
	switch isValid := json.Valid(j.doc); {
	case isList && isValid:
		return cause
	case isFirst && (isValid || len(elements) == 0), !isList && bytes.HasPrefix(elements, []byte("{")):
		return errArray
	}
	return &format.BadRecord{Err: errArray}
}

var errArray = errors.New("this is a JSON array, but JSON Lines has one document on each line: " +
	"convert the file with jq -c '.[]'")
