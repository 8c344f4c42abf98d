// Package portable (server internals) replaces those functions of the standard library whose
// results depend on the Go release. Replicas must store the same bytes whichever release built
// them, so the functions here give the results of Go 1.26 forever.
//
// It also has the other functions of JSON whose results are stored: uniqueness keys and syntax
// errors.
//
// It is exported only because dag, fsm and sdk share it. Applications have no use for it.
package portable

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Sprintf is fmt.Sprintf, except that %q escapes the characters of a string or byte slice that
// Unicode 15 lacks. Each new edition of Unicode makes fmt print more characters as they are.
func Sprintf(format string, args ...any) string {
	if pinned := pinQuoting(args); pinned != nil {
		return fmt.Sprintf(format, pinned...)
	}
	return fmt.Sprintf(format, args...)
}

// Errorf is fmt.Errorf with the %q of Sprintf.
func Errorf(format string, args ...any) error {
	if pinned := pinQuoting(args); pinned != nil {
		return fmt.Errorf(format, pinned...)
	}
	return fmt.Errorf(format, args...)
}

// pinQuoting returns a copy of args in which text with newer characters formats itself, or nil if
// there is no such text.
func pinQuoting(args []any) (pinned []any) {
	for i, arg := range args {
		var text string
		if b, ok := arg.([]byte); ok {
			text = string(b)
		} else if v := reflect.ValueOf(arg); v.Kind() == reflect.String {
			text = v.String()
		}
		if strings.ContainsFunc(text, isNewer) {
			if pinned == nil {
				pinned = slices.Clone(args)
			}
			pinned[i] = newerText{arg}
		}
	}
	return pinned
}

// newerText is a string or byte slice with a character that Unicode 15 lacks.
type newerText struct{ arg any }

func (t newerText) Format(f fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), t.arg)
	for verb == 'q' {
		at := strings.IndexFunc(text, isNewer)
		if at < 0 {
			break
		}
		r, size := utf8.DecodeRuneInString(text[at:])
		fmt.Fprint(f, text[:at], strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		text = text[at+size:]
	}
	fmt.Fprint(f, text)
}

// isNewer reports whether r is printable in this Go release, but not in Unicode 15.
func isNewer(r rune) bool {
	if r < utf8.RuneSelf {
		return false
	}
	edgesUpTo, _ := slices.BinarySearch(printableEdges[:], r+1)
	return edgesUpTo%2 == 0 && strconv.IsPrint(r)
}

// EqualFold is strings.EqualFold with the case folding of Unicode 15.
func EqualFold(s, t string) bool {
	if !strings.EqualFold(s, t) {
		return false
	}
	for _, a := range s {
		b, size := utf8.DecodeRuneInString(t)
		if a != b && (foldsSinceLater(a) || foldsSinceLater(b)) {
			return false
		}
		t = t[size:]
	}
	return true
}

// foldsSinceLater reports whether r can only have got its other case after Unicode 15. Three old
// characters were paired with other old ones.
func foldsSinceLater(r rune) bool { return isNewer(r) || r == 0x1fd3 || r == 0x1fe3 || r == 0xfb05 }
