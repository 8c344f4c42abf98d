package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
)

const (
	// elementsMax limits the fields and list elements of a request, apart from those inside inputs
	// and results. A report has up to ten.
	elementsMax = 12 * leasesMax
	// uncountedBody is the size of a request that cannot have more than leasesMax elements.
	uncountedBody = 2 * leasesMax
	// fieldNameMax keeps the decoder from quoting a huge field name.
	fieldNameMax = 1 << 10
)

// decode parses the body of a request. into shares no memory with it.
func decode(body []byte, into any) error {
	_, checkedLater := into.(*reportRequest)
	if !checkedLater && !utf8.Valid(body) { // the decoder lets it through in inputs
		return invalid("the request must be encoded as UTF-8")
	}
	body = bytes.TrimPrefix(body, []byte("\xef\xbb\xbf"))
	if len(body) > uncountedBody {
		if err := countElements(body); err != nil {
			return err
		}
	}
	err := unmarshalStrict(body, into)
	if errors.Is(err, errTrailingData) {
		return invalid("the request must be one JSON object")
	} else if err != nil {
		return invalid("the request is invalid: %.500v", err)
	}
	return nil
}

// countElements rejects a request whose lists would take much more memory than its text. Syntax
// errors are left to the decoder, which looks for them before it allocates anything.
func countElements(body []byte) (err error) {
	total := 0
	var walk func(parent gjson.Result, list string, depth int)
	walk = func(parent gjson.Result, list string, depth int) {
		n := 0
		parent.ForEach(func(key, value gjson.Result) bool {
			n, total = n+1, total+1
			switch {
			case depth == 1 && n > leasesMax:
				err = invalid("%.64q has more than %d elements, which is the maximum", list, leasesMax)
			case total > elementsMax:
				err = invalid("the request has more than %d fields and elements", elementsMax)
			case len(key.Str) > fieldNameMax:
				err = invalid("the field name %.64q is too long", key.Str)
			case depth == 0 && !strings.EqualFold(key.Str, "input"), // a list
				depth == 1 && value.IsObject() && !strings.EqualFold(key.Str, "input"), // a report
				depth == 2 && (strings.EqualFold(key.Str, "error") || strings.EqualFold(key.Str, "replies")):
				if value.IsArray() || value.IsObject() {
					walk(value, key.Str, depth+1)
				}
			}
			return err == nil
		})
	}
	walk(reqlimit.ParseJSON(body), "", 0)
	return err
}

var errTrailingData = errors.New("data follows the JSON value")

// unmarshalStrict is json.Unmarshal, except that it rejects unknown fields.
func unmarshalStrict(doc []byte, into any) error {
	if len(doc) > smallBody {
		// Only a json.Decoder can reject them, and it copies its input into a buffer that it doubles
		// again and again. So it gets the document without its large values.
		if err := json.Unmarshal(doc, into); err != nil {
			return err
		}
		doc, into = withoutLargeValues(doc), reflect.New(reflect.TypeOf(into).Elem()).Interface()
	}
	decoder := json.NewDecoder(bytes.NewReader(doc))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return errTrailingData
	}
	return nil
}

// withoutLargeValues returns a valid JSON object with null in place of its large members. For other
// JSON it returns an empty object.
func withoutLargeValues(doc []byte) []byte {
	out := []byte{'{'}
	if object := reqlimit.ParseJSON(doc); object.IsObject() {
		object.ForEach(func(key, value gjson.Result) bool {
			if len(out) > 1 {
				out = append(out, ',')
			}
			if len(out)+len(value.Raw) > smallBody {
				value.Raw = "null"
			}
			out = append(append(append(out, key.Raw...), ':'), value.Raw...)
			return true
		})
	}
	return append(out, '}')
}
