package userinput

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

// value is a flag whose text is read by one of this package's functions. Its zero value is not shown as a default.
type value[T comparable] struct {
	to   *T
	kind string
	read func(string) (T, error)
}

func (v value[T]) String() string {
	var zero T
	if v.to == nil || *v.to == zero {
		return ""
	}
	return fmt.Sprint(*v.to)
}

func (v value[T]) Type() string { return v.kind }

func (v value[T]) Set(text string) error {
	read, err := v.read(text)
	if err == nil {
		*v.to = read
	}
	return err
}

// SpanVar defines a flag that is a span of time, where 0 means none, or at once.
func SpanVar(flags *pflag.FlagSet, to *time.Duration, name string, otherwise time.Duration, usage string) {
	*to = otherwise
	flags.Var(value[time.Duration]{to, "duration", func(text string) (time.Duration, error) {
		d, err := Span(text)
		if err == nil && d < 0 {
			err = errors.New("must not be negative")
		}
		return d, err
	}}, name, usage)
}

// LastingVar is SpanVar for what makes no sense with 0. zero is the way on for who gives it.
func LastingVar(flags *pflag.FlagSet, to *time.Duration, name string, otherwise time.Duration, zero, usage string) {
	*to = otherwise
	flags.Var(value[time.Duration]{to, "duration", func(text string) (time.Duration, error) {
		d, err := Span(text)
		if err == nil && d <= 0 {
			err = errors.New("must be positive; " + zero)
		}
		return d, err
	}}, name, usage)
}

// CountVar defines a flag that is a number from 1 up. zero is the way on for who gives 0.
func CountVar[T uint32 | uint64 | int | int64](flags *pflag.FlagSet, to *T, name string, otherwise T, zero, usage string) {
	*to = otherwise
	kind, size := fmt.Sprintf("%T", otherwise), reflect.TypeFor[T]().Bits()
	if T(0)-1 < 0 {
		size-- // the sign
	}
	flags.Var(value[T]{to, kind, func(text string) (T, error) {
		n, err := strconv.ParseUint(text, 0, size)
		switch {
		case errors.Is(err, strconv.ErrRange):
			return 0, errors.New("out of range")
		case err != nil:
			return 0, errors.New("must be a positive whole number")
		case n == 0:
			return 0, errors.New("must be at least 1; " + zero)
		}
		return T(n), nil
	}}, name, usage)
}

// NameVar defines a flag that is a text and never empty: what a shell makes of a variable that is not set would have the
// same effect as no flag at all.
func NameVar(flags *pflag.FlagSet, to *string, name, otherwise, usage string) {
	*to = otherwise
	flags.Var(value[string]{to, "string", func(text string) (string, error) {
		if text == "" {
			return "", errors.New("must not be empty (is a shell variable unset?); omit the flag for no value")
		}
		return text, nil
	}}, name, usage)
}
