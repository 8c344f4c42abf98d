package sdk

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
)

// DeclareError gives a sentinel error a code that identifies it across processes and languages, and
// returns err.
//
//	var ErrDeclined = sdk.DeclareError("card_declined", errors.New("card declined"))
//
// When a handler's error wraps err, the code becomes the error's type: in the attempt history, in
// [RetryPolicy.PermanentOn] and in filters. errors.Is then finds err in the [JobError] that Await
// and [JobOutcome] return, also if a child job failed, and in a [SettledError]. The same holds when
// a worker in another language reports the code as its error's type.
//
// An error has one code: that of the outermost declared error in its chain. If err is declared with
// several codes, it is sent with the first and recognized by all. Declare errors when the program
// starts. DeclareError panics if err is nil or the code is not a valid name.
func DeclareError(code string, err error) error {
	mustBeValidName("error", code)
	if err == nil {
		panic(fmt.Sprintf("sdk: %s: error %s is nil", caller(1), code))
	}
	declare(declaredError{code: code, sentinel: err})
	return err
}

// DeclareErrorType is [DeclareError] for an error type, which errors.As then finds.
//
//	func init() { sdk.DeclareErrorType[*LimitError]("limit_exceeded") }
//
// The error's exported fields travel with it, as up to 4 KiB of JSON that no [Codec] encodes. They
// are zero if there is more, or if the cluster is below version 6.
func DeclareErrorType[E error](code string) {
	mustBeValidName("error", code)
	declareType(code, (*E)(nil), caller(1))
}

func declareType(code string, typ any, at string) {
	t := pointee(typ)
	if t.Kind() == reflect.Interface {
		panic(fmt.Sprintf("sdk: %s: error %s: %v is an interface; declare a concrete type", at, code, t))
	}
	if err := lossy.Check(t); err != nil {
		slog.Warn("fanfold: the fields of an error do not survive JSON encoding", "code", code, "declared", at, "error", err)
	}
	declare(declaredError{code: code, typ: t})
}

// declaredError has either a sentinel or a type.
type declaredError struct {
	code     string
	sentinel error
	typ      reflect.Type
}

var declared struct {
	mu     sync.Mutex
	errors []declaredError // append only, so a copy of the slice stays valid
}

func declare(d declaredError) {
	declared.mu.Lock()
	defer declared.mu.Unlock()
	declared.errors = append(declared.errors, d)
}

func declaredErrors() []declaredError {
	declared.mu.Lock()
	defer declared.mu.Unlock()
	return declared.errors
}

// matches reports whether err itself, not an error that it wraps, is the declared one.
func (d *declaredError) matches(err error) bool {
	if d.typ != nil {
		return reflect.TypeOf(err) == d.typ
	}
	if is, ok := err.(interface{ Is(error) bool }); ok && is.Is(d.sentinel) {
		return true
	}
	return reflect.ValueOf(err).Comparable() && err == d.sentinel
}

const maxErrorDetails = 4 << 10

// identify returns the code and the details of the outermost declared error in err's tree, or "".
func identify(err error, all []declaredError) (code, details string) {
	if err == nil || len(all) == 0 {
		return "", ""
	}
	if i := slices.IndexFunc(all, func(d declaredError) bool { return d.matches(err) }); i >= 0 {
		if all[i].typ == nil {
			return all[i].code, ""
		}
		doc, encodeErr := encodeAny(err)
		if encodeErr == nil && len(doc) > maxErrorDetails {
			encodeErr = fmt.Errorf("they have %d bytes of JSON, and the limit is %d", len(doc), maxErrorDetails)
		}
		if encodeErr != nil {
			warnOnce(slog.Default(), all[i].code, "fanfold: an error is reported without its fields", "code", all[i].code, "error", encodeErr)
			doc = nil
		}
		return all[i].code, clip(string(doc), maxErrorDetails)
	}
	wrapped := []error{errors.Unwrap(err)}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		wrapped = joined.Unwrap()
	}
	for _, inner := range wrapped {
		if code, details = identify(inner, all); code != "" {
			break
		}
	}
	return code, details
}

// recognize returns the declared errors that have a code. Those that are types get their fields
// from details, as far as these fit.
func recognize(code string, details any) (found []error) {
	for _, d := range declaredErrors() {
		switch {
		case d.code != code:
		case d.typ == nil:
			found = append(found, d.sentinel)
		default:
			into := reflect.New(d.typ)
			if d.typ.Kind() == reflect.Pointer {
				into.Elem().Set(reflect.New(d.typ.Elem()))
			}
			if doc, err := encodeAny(details); err == nil && details != nil {
				_ = jsontype.Unmarshal(doc, into.Interface()) // the identity matters more than a field that has changed its type
			}
			found = append(found, into.Elem().Interface().(error))
		}
	}
	return found
}

// decodeDetails decodes the details of an error in the API. It returns nil if there are none.
func decodeDetails(doc string) (details any) {
	_ = decode([]byte(doc), &details) // the cluster stores only valid JSON
	return details
}
