package userinput

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fanfold/fanfold/dag"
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

// ShardFlag is --shard, which selects one task of a map or fold step. Shard is nil if none is
// selected.
type ShardFlag struct{ Shard *uint64 }

// Register defines the flag on cmd. purpose begins its usage text.
func (f *ShardFlag) Register(cmd *cobra.Command, purpose string) {
	cmd.Flags().Var(f, "shard", purpose+": a map item's index, or LEVEL:NODE in a fold")
}

func (f *ShardFlag) Type() string { return "index" }

func (f *ShardFlag) String() string {
	if f.Shard == nil {
		return ""
	}
	return strconv.FormatUint(*f.Shard, 10)
}

// Set also accepts a fold node's packed shard number, which is what JSON output contains.
func (f *ShardFlag) Set(text string) error {
	invalid := errors.New("expected an item index, or LEVEL:NODE such as 1:0")
	if level, index, ok := strings.Cut(text, ":"); ok {
		l, errLevel := strconv.ParseUint(level, 10, 8)
		i, errIndex := strconv.ParseUint(index, 10, 48)
		if errLevel != nil || errIndex != nil || l == 0 {
			return invalid
		}
		shard := dag.Node{Level: int(l), Index: i}.Shard()
		f.Shard = &shard
		return nil
	}
	if text == "-1" { // the default of `job attempts --shard` in 0.1 and 0.2
		f.Shard = nil
		return nil
	}
	shard, err := strconv.ParseUint(text, 0, 64)
	if err != nil {
		return invalid
	}
	f.Shard = &shard
	return nil
}
