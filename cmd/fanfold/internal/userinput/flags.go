package userinput

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

// value is a pflag.Value with a custom parser. Its zero value is not shown as a default.
type value[T comparable] struct {
	to    *T
	kind  string
	parse func(string) (T, error)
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
	read, err := v.parse(text)
	if err == nil {
		*v.to = read
	}
	return err
}

// DurationVar defines a duration flag that accepts 0, which usually means none or immediately.
func DurationVar(flags *pflag.FlagSet, to *time.Duration, name string, def time.Duration, usage string) {
	*to = def
	flags.Var(value[time.Duration]{to, "duration", func(text string) (time.Duration, error) {
		d, err := ParseDuration(text)
		if err == nil && d < 0 {
			err = errors.New("must not be negative")
		}
		return d, err
	}}, name, usage)
}

// PositiveDurationVar is like DurationVar, but rejects 0 with zeroHint as advice.
func PositiveDurationVar(flags *pflag.FlagSet, to *time.Duration, name string, def time.Duration, zeroHint, usage string) {
	*to = def
	flags.Var(value[time.Duration]{to, "duration", func(text string) (time.Duration, error) {
		d, err := ParseDuration(text)
		if err == nil && d <= 0 {
			err = errors.New("must be positive; " + zeroHint)
		}
		return d, err
	}}, name, usage)
}

// CountVar defines a flag for a positive integer. It rejects 0 with zeroHint as advice.
func CountVar[T uint32 | uint64 | int | int64](flags *pflag.FlagSet, to *T, name string, def T, zeroHint, usage string) {
	*to = def
	kind, size := fmt.Sprintf("%T", def), reflect.TypeFor[T]().Bits()
	if T(0)-1 < 0 {
		size-- // the sign bit
	}
	flags.Var(value[T]{to, kind, func(text string) (T, error) {
		n, err := strconv.ParseUint(text, 0, size)
		switch {
		case errors.Is(err, strconv.ErrRange):
			return 0, errors.New("out of range")
		case err != nil:
			return 0, errors.New("must be a positive whole number")
		case n == 0:
			return 0, errors.New("must be at least 1; " + zeroHint)
		}
		return T(n), nil
	}}, name, usage)
}

// NonEmptyVar defines a string flag that rejects the empty string. Otherwise an unset shell
// variable would silently act like an omitted flag.
func NonEmptyVar(flags *pflag.FlagSet, to *string, name, def, usage string) {
	*to = def
	flags.Var(value[string]{to, "string", func(text string) (string, error) {
		if text == "" {
			return "", errors.New("must not be empty (is a shell variable unset?); omit the flag for no value")
		}
		return text, nil
	}}, name, usage)
}
