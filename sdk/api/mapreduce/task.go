package mapreduce

import (
	"maps"
	"math"
	"slices"
)

// Each map and reduce task returns its statistics as part of its result. The cluster records
// exactly one result per task, so a sum over results counts every record once, whatever was retried
// or ran twice.

// Counters are the totals of a task or of a job. Only successful attempts count.
type Counters struct {
	FilesRead      int64 `json:"files_read,omitempty"`
	BytesRead      int64 `json:"bytes_read,omitempty"`   // as stored, before decompression
	RecordsRead    int64 `json:"records_read,omitempty"` // including skipped ones
	RecordsSkipped int64 `json:"records_skipped,omitempty"`
	RecordsEmitted int64 `json:"records_emitted,omitempty"` // by the mapper, before any combiner
	FilesWritten   int64 `json:"files_written,omitempty"`   // partitions that are not empty
	RecordsWritten int64 `json:"records_written,omitempty"` // by the reducer
	BytesWritten   int64 `json:"bytes_written,omitempty"`   // of those records, uncompressed
	// User holds the counters that mappers and reducers have added.
	User map[string]int64 `json:"user,omitempty"`

	// The remaining counters report what was not read as data. CellsReadAsZero, RecordsUnmatched and
	// InputsDiffering are only in the results of release 0.9 and earlier.

	FilesIgnored     int64 `json:"files_ignored,omitempty"`      // system files such as Thumbs.db
	LinesIgnored     int64 `json:"lines_ignored,omitempty"`      // blank rows, titles, and empty lines before sum
	CellsReadAsZero  int64 `json:"cells_read_as_zero,omitempty"` // text such as n/a in a field that cannot be nil
	RecordsUnmatched int64 `json:"records_unmatched,omitempty"`  // JSON documents without any of the struct's fields
	InputsDiffering  int64 `json:"inputs_differing,omitempty"`   // patterns that matched other files for the submitter

	// Noticed has the other notices, each with the number of times that it applied, or 0.
	Noticed map[string]int64 `json:"noticed,omitempty" fanfold:"shapeless"`
	// Unfilled has, for each type that JSON was read into, the required strings that no document has.
	// Add keeps only those that no task has filled. A job with any fails, so a table has none.
	Unfilled map[string][]string `json:"unfilled,omitempty" fanfold:"shapeless"`
}

// Add adds other counters to c. A user's counter stops at the limits of int64; its job fails then.
func (c *Counters) Add(other Counters) {
	c.FilesRead += other.FilesRead
	c.BytesRead += other.BytesRead
	c.RecordsRead += other.RecordsRead
	c.RecordsSkipped += other.RecordsSkipped
	c.RecordsEmitted += other.RecordsEmitted
	c.FilesWritten += other.FilesWritten
	c.RecordsWritten += other.RecordsWritten
	c.BytesWritten += other.BytesWritten
	c.FilesIgnored += other.FilesIgnored
	c.LinesIgnored += other.LinesIgnored
	c.CellsReadAsZero += other.CellsReadAsZero
	c.RecordsUnmatched += other.RecordsUnmatched
	c.InputsDiffering = max(c.InputsDiffering, other.InputsDiffering) // every split has the job's number
	c.addNotices(other)
	if c.User == nil && len(other.User) > 0 {
		c.User = map[string]int64{}
	}
	for name, n := range other.User {
		switch sum := c.User[name] + n; {
		case n > 0 && sum < c.User[name]:
			c.User[name] = math.MaxInt64
		case n < 0 && sum > c.User[name]:
			c.User[name] = math.MinInt64
		default:
			c.User[name] = sum
		}
	}
}

// Counter is a counter with its display name.
type Counter struct {
	Name  string // chosen by the job's code if User is set: escape it for display
	Value int64
	Bytes bool // Value is a size
	User  bool
}

// List returns the built-in counters in processing order, then the user's by name.
func (c Counters) List() []Counter {
	list := []Counter{
		{Name: "files read", Value: c.FilesRead},
		{Name: "bytes read", Value: c.BytesRead, Bytes: true},
		{Name: "records read", Value: c.RecordsRead},
		{Name: "records skipped", Value: c.RecordsSkipped},
		{Name: "records emitted", Value: c.RecordsEmitted},
		{Name: "files written", Value: c.FilesWritten},
		{Name: "records written", Value: c.RecordsWritten},
		{Name: "bytes written", Value: c.BytesWritten, Bytes: true},
	}
	list = append(list, c.inputNotices()...)
	for _, name := range slices.Sorted(maps.Keys(c.User)) {
		list = append(list, Counter{Name: name, Value: c.User[name], User: true})
	}
	return list
}

// Task is the member "stats" of a map or reduce task's result.
type Task struct {
	Counters  Counters `json:"counters,omitzero"`
	Input     string   `json:"input,omitempty"` // a map task's split, or a reducer's largest key
	Worker    string   `json:"worker,omitempty"`
	StartedMS int64    `json:"started_ms,omitempty"` // Unix time on the worker's clock
	TookMS    int64    `json:"took_ms,omitempty"`
	// Readings describe a map task's files, for a Comparison.
	Readings []Reading `json:"readings,omitempty" fanfold:"shapeless"`
	// Gaps names a file for each field that a task of release 0.9 has left zero.
	Gaps map[string]string `json:"gaps,omitempty" fanfold:"shapeless"`
}
