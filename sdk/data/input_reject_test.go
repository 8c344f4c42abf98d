package data_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// failureOf runs a job, and returns its error.
func failureOf[In, Out any](s site, w sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption) error {
	s.Helper()
	job, err := w.Submit(s.Context(), s.client, in, opts...)
	s.must(err)
	_, err = job.Await(s.Context())
	return err
}

var errBadWord = errors.New("a bad word")

func rejectBad(_ context.Context, word string, emit func(string, int)) error {
	if word == "bad" {
		return fmt.Errorf("validate: %w", data.Reject(errBadWord))
	}
	emit(word, 1)
	return nil
}

func rejectBadRow(ctx context.Context, row data.Row[string, int], emit func(string, int)) error {
	return rejectBad(ctx, row.Key, emit)
}

func addInts(a, b int) int { return a + b }

func (s site) wantSkipped(table data.Stored, n int64, listed string) {
	s.Helper()
	if table.Skipped != n {
		s.Fatalf("got %d skipped records, want %d", table.Skipped, n)
	}
	list, err := os.ReadFile(table.SkippedFile)
	s.must(err)
	if got := int64(strings.Count(string(list), listed)); got != n {
		s.Errorf("got the list %s, want %d records with %s", list, n, listed)
	}
}

func TestReject_IsSkippedAndListedForEachJobAndSource(t *testing.T) {
	counts := data.ReduceByKey("counts", rejectBad, addInts)
	sorted := data.Sort("sorted", rejectBad)
	rows := data.ReduceByKey("rows", rejectBadRow, addInts)
	names := data.Map("names", func(ctx context.Context, f data.File, emit func(string)) error {
		return rejectBad(ctx, filepath.Base(f.Path), func(name string, _ int) { emit(name) })
	})
	match := func(_ context.Context, _ string, l, r int, emit func(int)) error {
		emit(l + r)
		return nil
	}
	joined := data.Join("joined", rejectBad, rejectBad, match)
	onSite(t, func(s site) {
		limit := data.BadRecords{Max: 2}
		lines := data.Lines(texts(s.T, map[string]string{"a": "good\nbad\n"}))
		const line = `"line":2,"reason":"validate: a bad word","record":"bad"`
		for _, job := range []*data.Reduction[string, string, int, int]{counts, sorted} {
			_, table := finished(s, job, lines.SkipBad(limit))
			wantRows(s.T, table, "[{good 1}]")
			s.wantSkipped(table.Stored, 1, line)
		}
		_, table := finished(s, joined, data.Both(lines, lines).SkipBad(limit))
		wantRows(s.T, table, "[{good 2}]")
		s.wantSkipped(table.Stored, 2, line)

		_, table = finished(s, counts, data.List("bad", "good").SkipBad(limit))
		wantRows(s.T, table, "[{good 1}]")
		s.wantSkipped(table.Stored, 1, `"reason":"validate: a bad word","record":"\"bad\""`)

		dir := texts(s.T, map[string]string{"bad": "x", "good": "x"})
		_, files := finished(s, names, data.Files(dir).SkipBad(limit))
		wantRows(s.T, files, "[{{} good}]")
		s.wantSkipped(files.Stored, 1, `bad","reason":"validate: a bad word"`)

		_, all := finished(s, words, lines)
		_, table = finished(s, rows, all.Source().SkipBad(limit))
		wantRows(s.T, table, "[{good 1}]")
		s.wantSkipped(table.Stored, 1, `"reason":"the row of key \"bad\" (`)
		wantError(s.T, failureOf(s, rows, all.Source()), `the row of key "bad" (`)

		wantError(s.T, failureOf(s, counts, lines.And(lines).And(lines).SkipBad(limit)), "more than")
		wantError(s.T, failureOf(s, counts, lines.SkipBad(data.BadRecords{Share: 0.4})), "1 of 2 records are bad")
	}, counts, sorted, rows, names, joined)
}

func TestReject_FailsAtOnceOrIsRetried(t *testing.T) {
	var calls atomic.Int64
	misuse := func(_ context.Context, row data.Row[string, int], emit func(string, int)) error {
		calls.Add(1)
		switch row.Key {
		case "emitted":
			emit("", 1)
		case "nil":
			return data.Reject(nil)
		case "timeout":
			return data.Reject(fmt.Errorf("look up: %w", context.DeadlineExceeded))
		case "canceled":
			return data.Reject(context.Canceled)
		case "temporary":
			return data.Reject(os.ErrDeadlineExceeded)
		}
		return data.Reject(errBadWord)
	}
	twice := sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2})
	shuffled := data.ReduceByKey("shuffled", misuse, addInts, twice)
	mapped := data.Map("mapped", func(ctx context.Context, row data.Row[string, int], emit func(int)) error {
		return misuse(ctx, row, func(_ string, n int) { emit(n) })
	}, twice)
	onSite(t, func(s site) {
		all := data.BadRecords{Share: 1}
		for _, c := range []struct {
			key   string
			limit data.BadRecords
			calls int64
			want  string
		}{
			{key: "bad", calls: 1, want: "a bad word (the mapper rejected the record: use SkipBad"},
			{key: "emitted", limit: all, calls: 1, want: "rejected a record after emitting"},
			{key: "nil", limit: all, calls: 1, want: "Reject needs an error"},
			{key: "timeout", limit: all, calls: 2, want: "look up"},
			{key: "canceled", limit: all, calls: 2, want: "canceled"},
			{key: "temporary", limit: all, calls: 2, want: "i/o timeout"},
		} {
			_, table := finished(s, words, data.List(c.key))
			in := table.Source().SkipBad(c.limit)
			calls.Store(0)
			for _, err := range []error{failureOf(s, shuffled, in), failureOf(s, mapped, in)} {
				wantError(s.T, err, c.want)
				wantError(s.T, err, fmt.Sprintf("the row of key %q", c.key))
			}
			if got := calls.Load(); got != 2*c.calls {
				s.Errorf("%s: got %d calls of two mappers, want %d", c.key, got, 2*c.calls)
			}
		}
	}, shuffled, mapped)
}

func TestReject_ReturnsNetworkErrorsUnchanged(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, err := range []error{
		fmt.Errorf("look up: %w", refused),
		&net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET},
		&net.DNSError{Err: "no such host", IsNotFound: true},
		&url.Error{Op: "Get", Err: io.EOF},
	} {
		if data.Reject(err) != err {
			t.Errorf("%v: got a rejection, want the error itself", err)
		}
	}
	// These implement net.Error too, but are about the text of a record.
	//lint:ignore SA1007 the test needs the error
	_, badURL := url.Parse(":")
	_, _, badNetwork := net.ParseCIDR("x")
	_, _, badAddress := net.SplitHostPort("x")
	for _, err := range []error{badURL, badNetwork, badAddress} {
		if data.Reject(err) == err {
			t.Errorf("%v: got the error itself, want a rejection", err)
		}
	}
}
