package sdk

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/warn"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// permanentError is the wrapper that Permanent and NoEffect add.
type permanentError struct {
	err      error
	noEffect bool
}

func (e *permanentError) Error() string { return e.err.Error() }

func (e *permanentError) Unwrap() error { return e.err }

// Permanent marks an error as non-retryable: the task fails without further attempts. It may still
// have had its effect, so a saga compensates it. Permanent(nil) returns nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err: err}
}

// NoEffect is [Permanent] for a clean rejection, such as a declined card: it also states that this
// attempt has changed nothing. If that was the task's only attempt, a saga does not compensate it, and
// [Client.Repair] runs it again without asking. The statement is ignored after a timeout, and after
// [Save], [Once] or outbox.Transact has stored something. NoEffect(nil) returns nil.
func NoEffect(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err: err, noEffect: true}
}

// statesNoEffect does not look into joined errors, of which only one may be a rejection.
func statesNoEffect(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		if permanent, ok := err.(*permanentError); ok && permanent.noEffect {
			return true
		}
	}
	return false
}

// delayError carries the delay of RetryAfter, Snooze or RateLimited.
type delayError struct {
	err     error // nil: Snooze
	delay   time.Duration
	limited bool // RateLimited
}

func (e *delayError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("snoozed for %v", e.delay)
	}
	return e.err.Error()
}

func (e *delayError) Unwrap() error { return e.err }

// Postponed reports whether the attempt does not count as a failure. Package otel asks for it.
func (e *delayError) Postponed() bool { return e.err == nil || e.limited }

// RetryAfter wraps an error with the delay before the next attempt, overriding the retry policy's
// backoff. The attempt counts. RetryAfter(nil, d) returns nil.
func RetryAfter(err error, d time.Duration) error {
	checkUnit("RetryAfter", d)
	if err == nil {
		return nil
	}
	return &delayError{err: err, delay: max(d, time.Millisecond)}
}

// Snooze returns an error that postpones the task by d. It is not a failure and does not count as
// an attempt.
func Snooze(d time.Duration) error {
	checkUnit("Snooze", d)
	return &delayError{delay: max(d, time.Millisecond)}
}

// RateLimited wraps an error to say that an external system asked the caller to slow down, as with
// HTTP 429. The attempt does not count, the task keeps its position, and no task with its name
// starts in its partition for d, at most a day. RateLimited(nil, d) returns nil.
func RateLimited(err error, d time.Duration) error {
	checkUnit("RateLimited", d)
	if err == nil {
		return nil
	}
	return &delayError{err: err, delay: max(d, time.Millisecond), limited: true}
}

// discardError is the wrapper that Discard adds.
type discardError struct{ err error }

func (e *discardError) Error() string { return e.err.Error() }

func (e *discardError) Unwrap() error { return e.err }

// Discard wraps a handler's error to say that the task is no longer needed. The task is not
// retried, and its job is CANCELED with err as the reason instead of going to the dead-letter
// queue. A discarded item of an [Each] is left out of the results and does not count against
// [Tolerate]. Discard(nil) returns nil.
func Discard(err error) error {
	if err == nil {
		return nil
	}
	return &discardError{err}
}

func discards(err error) bool {
	var d *discardError
	return errors.As(err, &d)
}

// PanicError is a panic recovered from a handler. It is retried like any other error.
type PanicError struct {
	Value any
	Stack []byte
}

func (e *PanicError) Error() string { return "panic: " + sprint(e.Value) }

// describe is failure for an error whose methods are the application's. It never panics.
func describe(err error) (described *apiv1.Failure) {
	defer func() {
		if v := recover(); v != nil {
			described = brokenError(err, "its Error or Unwrap method panicked, as that of a nil pointer may: "+sprint(v))
			described.Error.Stack = sdkerr.Clip(string(debug.Stack()), maxErrorStack)
		}
	}()
	if !sdkerr.Finite(err) {
		return brokenError(err, "it wraps itself")
	}
	return failure(err)
}

func brokenError(err error, why string) *apiv1.Failure {
	_, permanent := err.(*permanentError)
	return &apiv1.Failure{Permanent: permanent, Error: &apiv1.TaskError{
		Type:    "*sdk.PanicError",
		Message: sdkerr.Clip(fmt.Sprintf("the handler returned a broken error of type %T: %s", err, why), sdkerr.MaxMessage),
	}}
}

// sprint formats a panic's value. Package fmt survives one panic in a method, but not a second.
func sprint(v any) (text string) {
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("a value of type %T", v)
		}
	}()
	return fmt.Sprint(v)
}

// Limits of what is stored about an error.
const (
	maxErrorType  = 255
	maxErrorStack = 16 << 10
)

// failure converts a handler's error to its API form.
func failure(err error) *apiv1.Failure {
	if step := (*replay.StepFailure)(nil); errors.As(err, &step) {
		return stepFailure(step)
	}
	f := &apiv1.Failure{Error: &apiv1.TaskError{
		Type: sdkerr.Clip(errorType(err), maxErrorType), Message: sdkerr.Clip(err.Error(), sdkerr.MaxMessage),
	}}
	if code, details := identify(err, declaredErrors()); code != "" {
		f.Error.Type, f.Error.Details = code, details
	}
	if limit := (*limitError)(nil); errors.As(err, &limit) {
		limit.describe(f.Error)
	}
	if input, ok := errors.AsType[*inputError](err); ok {
		f.UndecodableInput = &input.member
	}
	_, f.RenamedField = errors.AsType[*renameError](err)
	if p, ok := errors.AsType[*PanicError](err); ok {
		f.Error.Stack = sdkerr.Clip(string(p.Stack), maxErrorStack)
	}
	var permanent *permanentError
	f.Permanent = errors.As(err, &permanent)
	f.NoEffect = statesNoEffect(err)
	f.Discard = discards(err)
	f.Error.Chain = replay.ChainOf(err)
	if unreachable, ok := errors.AsType[*worker.UnreachableError](err); ok {
		f.UnreachableMs = milliseconds(unreachable.Waited)
	}
	if delay, ok := errors.AsType[*delayError](err); ok {
		if delay.limited {
			f.RateLimitedMs = milliseconds(delay.delay)
			return f
		}
		f.RetryAfterMs = milliseconds(delay.delay)
		f.Snooze = delay.err == nil
	}
	return f
}

// errorType names the first type in err's chain that is more specific than a plain message:
// *fs.PathError rather than *fmt.wrapError.
func errorType(err error) string {
	name := ""
	for err != nil {
		switch err.(type) {
		case *permanentError, *delayError, *discardError, *worker.UnreachableError:
		default:
			t := cmp.Or(replay.ErrorType(err), fmt.Sprintf("%T", err))
			if !strings.HasPrefix(t, "*fmt.") && !(name != "" && t == "*errors.errorString") {
				return t
			}
			name = cmp.Or(name, t)
		}
		err = errors.Unwrap(err)
	}
	return name
}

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
		doc, encodeErr := jsontype.Encode(err)
		if encodeErr == nil && len(doc) > maxErrorDetails {
			encodeErr = fmt.Errorf("they have %d bytes of JSON, and the limit is %d", len(doc), maxErrorDetails)
		}
		if encodeErr != nil {
			warn.Once(slog.Default(), all[i].code, "fanfold: an error is reported without its fields", "code", all[i].code, "error", encodeErr)
			doc = nil
		}
		return all[i].code, sdkerr.Clip(string(doc), maxErrorDetails)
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
			if doc, err := jsontype.Encode(details); err == nil && details != nil {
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

// stepFailure is failure for an error that package replay has already described.
func stepFailure(e *replay.StepFailure) *apiv1.Failure {
	f := proto.CloneOf(e.Failure)
	f.Error.Message, f.Timeout = sdkerr.Clip(e.Error(), sdkerr.MaxMessage), e.TimedOut
	return f
}
