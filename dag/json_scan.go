package dag

import (
	"fmt"

	"github.com/fanfold/fanfold/dag/portable"
)

// SyntaxError describes where a document is not valid JSON.
type SyntaxError struct {
	// Offset is the zero-based position of the first invalid byte.
	Offset int64
	// Problem says what is wrong there.
	Problem string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("malformed JSON at byte %d: %s", e.Offset, e.Problem)
}

// maxNesting is the deepest nesting of arrays and objects; encoding/json has the same limit.
const maxNesting = 10_000

// Check validates a whole document, and returns a *SyntaxError for the first place where it is not
// JSON. It accepts what encoding/json accepts. Its memory use does not depend on the document's
// size.
func Check(doc Document) error {
	w := newWindow(doc)
	if _, err := w.token(); err != nil {
		return err
	}
	if err := w.value(0); err != nil {
		return err
	}
	return w.end()
}

// token skips white space and returns the next byte without consuming it, or 0 at the end of the
// document.
func (w *window) token() (byte, error) {
	for {
		for w.pos < len(w.buf) {
			switch c := w.buf[w.pos]; c {
			case ' ', '\t', '\n', '\r':
				w.pos++
			case 0:
				return 0, w.syntaxError("wants a value, a comma or a bracket", c)
			default:
				return c, nil
			}
		}
		if more, err := w.fill(); !more {
			return 0, err
		}
	}
}

// peek returns the next byte without consuming it, or 0 at the end. A zero byte is never valid
// JSON, so callers need not distinguish the two.
func (w *window) peek() (byte, error) {
	if w.pos == len(w.buf) {
		if more, err := w.fill(); !more {
			return 0, err
		}
	}
	return w.buf[w.pos], nil
}

// end checks that only white space remains.
func (w *window) end() error {
	c, err := w.token()
	if err == nil && c != 0 {
		return w.syntaxError("wants the end of the document", c)
	}
	return err
}

// syntaxError returns the error for an unexpected byte c at the current position. c is 0 at the end
// of the document.
func (w *window) syntaxError(wants string, c byte) error {
	found := portable.Sprintf("found %q", c)
	if c == 0 && w.offset() >= w.doc.Size() {
		found = "the document ends"
	}
	return &SyntaxError{Offset: w.offset(), Problem: wants + ", " + found}
}

// value consumes and validates one value. outer is the number of open brackets around it.
//
// It keeps the open brackets on an explicit stack instead of recursing, so deep nesting costs one
// byte per level and cannot overflow the goroutine's stack.
func (w *window) value(outer int) error {
	open := w.open[:0]
	defer func() { w.open = open[:0] }()
	for {
		opened, err := w.scalarOrOpen()
		if err != nil {
			return err
		}
		if opened != 0 {
			open = append(open, opened)
			if outer+len(open) > maxNesting {
				return w.syntaxError(fmt.Sprintf("nested deeper than %d", maxNesting), opened)
			}
			empty, err := w.first(opened)
			if err != nil {
				return err
			}
			if !empty {
				continue // with the first value in it
			}
			open = open[:len(open)-1]
		}
		for len(open) > 0 {
			if open[len(open)-1] == '[' {
				w.skipSimpleItems()
			}
			more, err := w.separator(open[len(open)-1])
			if err != nil {
				return err
			}
			if more {
				break
			}
			open = open[:len(open)-1]
		}
		if len(open) == 0 {
			return nil
		}
	}
}

// scalarOrOpen consumes a string, number or literal and returns 0, or consumes an opening bracket
// and returns it.
func (w *window) scalarOrOpen() (opened byte, err error) {
	c, err := w.token()
	if err != nil {
		return 0, err
	}
	switch {
	case c == '{' || c == '[':
		w.pos++
		return c, nil
	case c == '"':
		return 0, w.text()
	case c == '-' || ('0' <= c && c <= '9'):
		return 0, w.number()
	case c == 't':
		return 0, w.literal("true")
	case c == 'f':
		return 0, w.literal("false")
	case c == 'n':
		return 0, w.literal("null")
	}
	return 0, w.syntaxError("wants a value", c)
}

// first consumes what lies between an opening bracket and the first value. If the container is
// empty, it consumes the closing bracket instead.
func (w *window) first(opened byte) (empty bool, err error) {
	c, err := w.token()
	if err != nil {
		return false, err
	}
	if c == closing(opened) {
		w.pos++
		return true, nil
	}
	if opened == '{' {
		return false, w.name()
	}
	return false, nil
}

// separator consumes either a comma and, in an object, the next member's name, or the closing
// bracket. more reports a comma.
func (w *window) separator(opened byte) (more bool, err error) {
	c, err := w.token()
	switch {
	case err != nil:
		return false, err
	case c == closing(opened):
		w.pos++
		return false, nil
	case c != ',':
		return false, w.syntaxError(portable.Sprintf("wants a comma or %q", closing(opened)), c)
	}
	w.pos++
	if opened == '{' {
		return true, w.name()
	}
	return true, nil
}

// name consumes a member's name and the colon.
func (w *window) name() error {
	c, err := w.token()
	if err != nil {
		return err
	}
	if c != '"' {
		return w.syntaxError("wants a member's name", c)
	}
	w.member[0] = w.offset() + 1
	if err := w.text(); err != nil {
		return err
	}
	w.member[1] = w.offset() - 1
	if c, err = w.token(); err != nil {
		return err
	}
	if c != ':' {
		return w.syntaxError("wants a colon", c)
	}
	w.pos++
	return nil
}

func closing(opened byte) byte { return opened + 2 } // [ ] and { } are two apart in ASCII
