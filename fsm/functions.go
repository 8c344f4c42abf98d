package fsm

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/view"
)

// The names that other layers need for durable functions. See the aliased declarations.
type (
	JournalQuery     = view.JournalQuery
	JournalView      = view.JournalView
	JournalEntry     = job.NumberedEntry
	JournalExcerpt   = job.Excerpt
	JournalEntryKind = job.EntryKind
)

const (
	VersionFunctions = meta.VersionFunctions

	MaxJournalRecords = job.MaxWriteRecords
	MaxAwaited        = job.MaxAwaited
	MaxListedValue    = job.MaxListedValue
)

// ParseJournalEntryKind returns the kind of journal entry with the given name, or 0.
func ParseJournalEntryKind(name string) JournalEntryKind { return job.ParseEntryKind(name) }
