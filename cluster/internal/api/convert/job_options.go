package convert

import (
	"encoding/hex"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ParseJobOptions validates a job's options and encodes them for the log. It returns nil for a job
// without options.
func ParseJobOptions(o *apiv1.JobOptions, input *fsmpb.Value) ([]byte, error) {
	if o == nil {
		return nil, nil
	}
	out := new(fsmpb.JobOptions)
	if err := fillDispatch(out, o); err != nil {
		return nil, err
	}
	if err := fillHeaders(out, o); err != nil {
		return nil, err
	}
	fillNoDefaults(out, o)
	var err error
	if out.Unique, err = ParseUnique(o.GetUnique(), input); err != nil {
		return nil, err
	}
	if o.GetBatch() != "" {
		id, err := ParseBatchID(o.GetBatch())
		if err != nil {
			return nil, err
		}
		out.Batch = id[:]
	}
	if o.GetWaitingSender() != "" {
		id, err := ParseJobID(o.GetWaitingSender())
		if err != nil {
			return nil, err
		}
		out.WaitingSender = id[:]
	}
	if err := fillTimes(out, o); err != nil {
		return nil, err
	}
	if err := CheckVersion(o.GetVersion()); err != nil {
		return nil, err
	}
	out.Version = o.GetVersion()
	out.Attributes = o.GetAttributes()
	if len(out.Attributes) > 0 {
		if r := fsm.CheckAttributes(out.Attributes); r != nil {
			return nil, r
		}
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(out)
}

// WithCallScope adds the queues of a submitter's token to a job's encoded options.
func WithCallScope(options []byte, queues []string) []byte {
	if len(queues) == 0 {
		return options
	}
	scope, _ := proto.Marshal(&fsmpb.JobOptions{CallScope: queues}) // the names of queues are valid text
	return append(options, scope...)
}

// fillDispatch validates and copies a job's fairness key and priority.
func fillDispatch(out *fsmpb.JobOptions, o *apiv1.JobOptions) error {
	if len(o.GetPartition()) > NameMax {
		return Invalid("the partition is %d bytes; the maximum is %d: use a hash of it", len(o.GetPartition()), NameMax)
	}
	for _, r := range o.GetPartition() {
		if r < ' ' || r == 0x7f {
			return Invalid("the partition %.64q contains a control character", o.GetPartition())
		}
	}
	if o.GetPriority() > 10 {
		return Invalid("priority is %d: expected 1 (highest) to 10 (lowest), or 0 for the graph's priority", o.GetPriority())
	}
	out.Partition, out.Priority = o.GetPartition(), o.GetPriority()
	return nil
}

// fillTimes converts a job's deadlines and timeouts. It checks only their range; the state machine
// checks the rest.
func fillTimes(out *fsmpb.JobOptions, o *apiv1.JobOptions) error {
	times := map[string]int64{
		"start_by_ms": o.GetStartByMs(), "start_within_ms": o.GetStartWithinMs(), "timeout_ms": o.GetTimeoutMs(),
		"start_in_ms": o.GetStartInMs(),
	}
	for name, ms := range times {
		if ms < 0 || ms > timeMaxMS {
			return Invalid("%s is %d: expected milliseconds, or 0 for no limit", name, ms)
		}
	}
	if err := CheckTimestamp("start_by_ms", o.GetStartByMs()); err != nil {
		return err
	}
	out.StartByMs = o.GetStartByMs()
	out.StartWithinMs = o.GetStartWithinMs()
	out.TimeoutMs = o.GetTimeoutMs()
	out.StartInMs = o.GetStartInMs()
	return nil
}

// fillNoDefaults copies the names of the options to which task defaults must not apply.
func fillNoDefaults(out *fsmpb.JobOptions, o *apiv1.JobOptions) {
	for _, name := range dag.OptionalDefaults {
		if slices.Contains(o.GetNoDefaults(), name) {
			out.NoDefaults = append(out.NoDefaults, name)
		}
	}
}

const (
	headersMax     = 32
	headersByteMax = 8 << 10
)

// fillHeaders validates a job's headers. They are limited because every assignment of the job
// carries them.
func fillHeaders(out *fsmpb.JobOptions, o *apiv1.JobOptions) error {
	if len(o.GetHeaders()) > headersMax {
		return TooLarge("the job has %d headers; the maximum is %d: put the data in its input", len(o.GetHeaders()), headersMax)
	}
	size := 0
	for k, v := range o.GetHeaders() {
		if k == "" || len(k) > NameMax {
			return Invalid("header %.64q: the name must be 1 to %d bytes", k, NameMax)
		}
		size += len(k) + len(v)
	}
	if size > headersByteMax {
		return TooLarge("the job's headers total %d bytes; the maximum is %d: put the data in its input", size, headersByteMax)
	}
	out.Headers = o.GetHeaders()
	return nil
}

// PropagateTrace copies the W3C Trace Context of a call into the headers of the job that it
// submits, so that the job's handlers continue the trace. A call with several jobs is left alone:
// it is a client's batch of submissions from different traces.
func PropagateTrace(call http.Header, q *apiv1.SubmitJobsRequest) {
	parent := call.Get("traceparent")
	if parent == "" || len(parent) > NameMax || len(q.GetJobs()) != 1 {
		return
	}
	job := q.GetJobs()[0]
	if _, ok := job.GetOptions().GetHeaders()["traceparent"]; ok || len(job.GetOptions().GetHeaders()) >= headersMax-1 {
		return
	}
	if job.Options == nil {
		job.Options = new(apiv1.JobOptions)
	}
	if job.Options.Headers == nil {
		job.Options.Headers = map[string]string{}
	}
	job.Options.Headers["traceparent"] = parent
	if state := call.Get("tracestate"); state != "" && len(state) <= 512 {
		job.Options.Headers["tracestate"] = state
	}
}

// The API's names for modes, scopes and conflict policies. The first of each is the default.
var (
	uniqueModes  = []string{"unique", "throttle", "debounce", "keep-latest"}
	uniqueScopes = []string{"until-done", "until-success", "until-start"}
	uniqueOn     = []string{"existing", "replace", "reject", "wait"}
)

// ParseUnique converts a job's unique key. A missing key is derived from the input.
func ParseUnique(u *apiv1.Unique, input *fsmpb.Value) (*fsmpb.Unique, error) {
	if u == nil {
		return nil, nil
	}
	mode, err := nameAt("mode", u.GetMode(), uniqueModes)
	if err != nil {
		return nil, err
	}
	scope, err := nameAt("scope", u.GetScope(), uniqueScopes)
	if err != nil {
		return nil, err
	}
	on, err := nameAt("on_conflict", u.GetOnConflict(), uniqueOn)
	if err != nil {
		return nil, err
	}
	out := &fsmpb.Unique{
		Key: u.GetKey(), Derived: u.GetDerived(), Mode: fsmpb.Unique_Mode(mode), Scope: fsmpb.Unique_Scope(scope),
		OnConflict: fsmpb.Unique_Conflict(on), PeriodMs: u.GetPeriodMs(), MaxMs: u.GetMaxMs(), SharedScope: u.GetSharedScope(),
	}
	if out.SharedScope != "" && !dag.ValidName(out.SharedScope) {
		return nil, Invalid("invalid shared scope %.64q: use 1 to 255 letters, digits and ._/-", out.SharedScope)
	}
	if len(out.Key) > NameMax || len(u.GetByValue()) > NameMax {
		return nil, Invalid("the unique key is %d bytes; the maximum is %d: use a hash of it",
			max(len(out.Key), len(u.GetByValue())), NameMax)
	}
	if out.Key == "" && input == nil {
		return nil, Invalid("the unique key is missing, and there is no input to derive it from")
	}
	if out.Key == "" {
		out.Key, out.Derived = portable.InputKeyOfBytes(input.GetInline()), true
		if blob := input.GetBlob(); blob != nil {
			out.Key = hex.EncodeToString(blob.GetSha256())
		}
	}
	if out.Derived {
		out.ByValue = byValue(u, out.Key, input)
	}
	return out, nil
}

// byValue returns the derived key that equal JSON values share, however they are encoded. Clients
// normally compute it. Older clients do not, so it is computed here if their key is that of the
// inline input's bytes.
func byValue(u *apiv1.Unique, key string, input *fsmpb.Value) string {
	if u.GetByValue() != "" || input.GetBlob() != nil || key != portable.InputKeyOfBytes(input.GetInline()) {
		return u.GetByValue()
	}
	return portable.InputKeyOfValue(input.GetInline())
}

func nameAt(what, name string, names []string) (int, error) {
	for i, n := range names {
		if name == n || name == "" {
			return i, nil
		}
	}
	return 0, Invalid("invalid unique key %s %.32q: use one of %q", what, name, names)
}

func uniqueStatus(u *fsm.UniqueView) *apiv1.UniqueStatus {
	if u == nil {
		return nil
	}
	out := &apiv1.UniqueStatus{Holds: u.Holds, Waiting: u.Waiting, Ahead: u.Ahead, Unique: &apiv1.Unique{
		Mode: uniqueModes[u.Unique.GetMode()], Key: u.Unique.GetKey(), Derived: u.Unique.GetDerived(),
		ByValue: u.Unique.GetByValue(),
		Scope:   uniqueScopes[u.Unique.GetScope()], OnConflict: uniqueOn[u.Unique.GetOnConflict()],
		PeriodMs: u.Unique.GetPeriodMs(), MaxMs: u.Unique.GetMaxMs(), SharedScope: u.Unique.GetSharedScope(),
	}}
	if !u.WaitsFor.IsZero() {
		out.WaitsFor = u.WaitsFor.String()
	}
	return out
}
