package data

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Reject returns an error with which a mapper declares its record bad. [Source.SkipBad] counts and
// lists the record like one that cannot be decoded, with err as the reason. The job fails at once
// without SkipBad, if the mapper has already emitted something for the record, if err is nil, or if
// any other function returns the error.
//
// Reject only for what is in the record. A timeout, a cancellation, a network error or a temporary
// error, such as that of a bucket, says nothing about it: Reject returns those unchanged, and the
// task is retried.
func Reject(err error) error {
	switch {
	case err == nil: // Reject(validate(record)) would otherwise drop the valid records too
		return sdk.Permanent(errors.New("data.Reject needs an error, and got nil: call it only for a bad record"))
	case isTransient(err):
		return err
	}
	return sdk.Permanent(&rejection{err})
}

// isTransient reports whether an error comes from the circumstances of an attempt, not its input.
func isTransient(err error) bool {
	var request interface{ Temporary() bool }
	if errors.As(err, &request) && request.Temporary() {
		return true
	}
	_, isOfTable := errors.AsType[*spill.FileError](err)
	isOfContext := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	return isOfTable || isOfContext || isNetworkError(err)
}

// isNetworkError is needed because package net does not call a refused connection temporary. It
// cannot ask for a net.Error, which the errors of parsing an address or a URL implement too.
func isNetworkError(err error) bool {
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Op != "parse"
	}
	_, isOfConnection := errors.AsType[*net.OpError](err)
	_, isOfLookup := errors.AsType[*net.DNSError](err)
	return isOfConnection || isOfLookup
}

type rejection struct{ err error }

func (r *rejection) Error() string { return r.err.Error() }
func (r *rejection) Unwrap() error { return r.err }

func isRejection(err error) bool {
	_, ok := errors.AsType[*rejection](err)
	return ok
}

// reject skips the current record, for which the mapper has returned a rejection. It returns an
// error if the job may not skip it.
func (s *skipper) reject(ctx context.Context, from *reader, cause error, hasEmitted bool) error {
	switch {
	case ctx.Err() != nil: // the cause of a cancellation can be any error
		return context.Cause(ctx)
	case hasEmitted:
		return from.broken(fmt.Errorf("the mapper rejected a record after emitting: "+
			"call Reject before the first emit: %w", cause))
	case s.limit == BadRecords{}:
		return from.broken(fmt.Errorf("%w (the mapper rejected the record: use SkipBad to skip such records)", cause))
	}
	return s.skip(ctx, from, &format.BadRecord{Err: cause})
}
