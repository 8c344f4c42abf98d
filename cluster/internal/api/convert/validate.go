package convert

import (
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
)

// Limits of the API. The state machine has the same or wider ones. Checking here gives an early
// error and keeps invalid requests out of the log.
const (
	InlineMax      = 256 << 10
	BlobMax        = 64 << 20
	BlobIDBytes    = 16
	ChunksMax      = BlobMax / InlineMax
	SubmitJobsMax  = 10_000
	SubmitBytesMax = 8 << 20
	AwaitIDsMax    = 100_000
	NameMax        = 255
	LabelsMax      = 64
	HelloMax       = 2 << 20 // bytes of a worker's names, types and labels
	QueuesMax      = 256
	KindsMax       = 10_000
	SlotsMax       = 10_000
	ReasonMax      = 4 << 10
	NoteMax        = 256
	PageDefault    = 100
	PageMax        = 1000

	// DurationMaxMS is a hundred years, which keeps sums of times from overflowing int64.
	DurationMaxMS = 100 * 366 * 24 * 3600 * 1000
	timeMaxMS     = 253_402_300_799_000 // the end of the year 9999

	ttlDefaultMS = 15_000
	ttlMinMS     = 1_000
	ttlMaxMS     = 600_000

	DefaultNamespace = "default"
)

// ParseNamespace validates a namespace. The empty name is the default namespace.
func ParseNamespace(name string) (string, error) {
	if name == "" {
		return DefaultNamespace, nil
	}
	return name, CheckName("namespace", name)
}

// CheckName validates a name. what says what it names, for the error message.
func CheckName(what, name string) error {
	if !dag.ValidName(name) {
		return Invalid("invalid %s %.64q: use 1 to %d characters from A-Z, a-z, 0-9 and ._/-", what, name, NameMax)
	}
	return nil
}

// ParseJobID validates the ID of a job.
func ParseJobID(text string) (fsm.JobID, error) {
	id, err := fsm.ParseJobID(text)
	if err != nil || id.IsZero() {
		return fsm.JobID{}, Invalid("invalid job ID %.64q: expected 26 letters and digits, as printed by `fanfold job list`", text)
	}
	return id, nil
}

// pageQuery has the fields that all list requests share.
type pageQuery interface {
	GetNamespace() string
	GetPageSize() uint32
	GetPageToken() string
}

// ParsePage validates the namespace, page size and page token of a list request. parse decodes the
// token; without one, after is zero.
func ParsePage[T any](q pageQuery, parse func(token string) (T, error)) (ns string, size int, after T, err error) {
	if ns, err = ParseNamespace(q.GetNamespace()); err != nil {
		return ns, 0, after, err
	}
	if size, err = ParsePageSize(q.GetPageSize()); err != nil {
		return ns, 0, after, err
	}
	if q.GetPageToken() != "" {
		if after, err = parse(q.GetPageToken()); err != nil {
			return ns, 0, after, Invalid("invalid page_token: use the token from the previous response")
		}
	}
	return ns, size, after, nil
}

// ParsePageSize validates a page size. Zero means the default.
func ParsePageSize(size uint32) (int, error) {
	switch {
	case size == 0:
		return PageDefault, nil
	case size > PageMax:
		text := fmt.Sprintf("page_size is %d; the maximum is %d", size, PageMax)
		return 0, Refuse(fsm.CodeInvalid, text).WithSubcode(subcode.PageSize)
	}
	return int(size), nil
}

// NamespaceOrDefault returns name, or the default namespace if name is empty. It does not validate.
func NamespaceOrDefault(name string) string {
	if name == "" {
		return DefaultNamespace
	}
	return name
}

// ParseBatchID validates the ID of a batch.
func ParseBatchID(text string) (fsm.BatchID, error) {
	id, err := fsm.ParseJobID(text)
	if err != nil || id.IsZero() {
		return id, Invalid("invalid batch ID %.64q: expected 26 letters and digits, as printed by `fanfold batch list`", text)
	}
	return id, nil
}

// CheckVersion validates the version label of a worker or job. It may be empty.
func CheckVersion(version string) error {
	if version == "" {
		return nil
	}
	return CheckName("version", version)
}

// timestampMinMS is the earliest plausible time in milliseconds, in 1973. Times in seconds stay
// below it until the year 5138.
const timestampMinMS = 100_000_000_000

// CheckTimestamp validates a time in Unix milliseconds, and rejects one that looks like seconds.
// Zero means unset.
func CheckTimestamp(name string, ms int64) error {
	switch {
	case ms < 0 || ms > timeMaxMS:
		return Invalid("%s is %d: expected Unix milliseconds up to the year 9999, or 0", name, ms)
	case ms > 0 && ms < timestampMinMS && ms > timestampMinMS/1000:
		return Invalid("%s is %d, which is in the year %d: expected milliseconds; read as seconds, it would be %s", name, ms,
			time.UnixMilli(ms).UTC().Year(), time.Unix(ms, 0).UTC().Format(time.RFC3339))
	}
	return nil
}

// CheckRetention validates a retention period. field names it in the error message.
func CheckRetention(field string, ms int64) error {
	if ms < 0 || ms > DurationMaxMS {
		return Invalid("%s is %d: expected milliseconds up to %d (100 years), or 0 for the default",
			field, ms, int64(DurationMaxMS))
	}
	return nil
}

// Truncate shortens s to at most limit bytes without splitting a character.
func Truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && s[limit]&0xC0 == 0x80 { // protobuf strings must be valid UTF-8
		limit--
	}
	return s[:limit]
}

// ValidUTF8 makes text that comes from an input, or was truncated, valid for a protobuf string.
func ValidUTF8(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
