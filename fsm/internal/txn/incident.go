package txn

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Action is what the state machine did about an internal error. The numbers are on disk: append
// only.
type Action uint8

const (
	ActionQuarantined Action = iota // a job was failed
	ActionRejected                  // a command was not applied
	ActionDropped                   // only a timer or queue entry of a job was removed
	ActionDisabled                  // a timer that belongs to no job was removed
	ActionPaused                    // a queue was paused
	ActionRecounted                 // wrong job counters were recomputed
	// ActionRetried means that the panic did not recur after a reload. It changes no state, so
	// only the node that saw it counts it.
	ActionRetried
	actionCount
)

var actionNames = [actionCount]string{"quarantined", "rejected", "dropped", "disabled", "paused", "recounted", "retried"}

// String returns the name that logs and metrics use.
func (a Action) String() string { return actionNames[a] }

// Incident is an internal error that the state machine has isolated.
type Incident struct {
	Index     uint64 // of the log entry
	AtMS      int64  // wall time, unix ms
	Action    Action
	Operation string // a command's name, a kind of timer, or "dispatch"
	Subject   string // such as "job 01J..."; may be empty

	// Panic and Stack differ between builds and are not stored. Only Options.OnIncident gets them.
	Panic, Stack string
}

// String describes the incident in one line.
func (i Incident) String() string {
	s := fmt.Sprintf("entry %d, %s: %s", i.Index, i.Operation, i.Action)
	if i.Subject != "" {
		s += " (" + i.Subject + ")"
	}
	if i.Panic != "" {
		s += ": " + i.Panic
	}
	return s
}

// Incidents is the stored record of a cluster's internal errors.
type Incidents struct {
	Total  [actionCount]uint64 // by Action
	Recent []Incident          // oldest first, at most maxRecentIncidents
}

const maxRecentIncidents = 20

func KeyIncidents() []byte { return record.NewKey(record.TagIncidents) }

func (all *Incidents) encode() []byte {
	e := record.NewEncoder(16 + 80*len(all.Recent))
	e.Uints(all.Total[:ActionRetried])
	e.Uint(uint64(len(all.Recent)))
	for _, i := range all.Recent {
		e.Uint(i.Index)
		e.Int(i.AtMS)
		e.Byte(byte(i.Action))
		e.Str(i.Operation)
		e.Str(i.Subject)
	}
	return e
}

// DecodeIncidents decodes the record at KeyIncidents. A nil record means that there are none.
func DecodeIncidents(b []byte) (all Incidents) {
	if b == nil {
		return all
	}
	d := record.NewDecoder("incidents", b)
	copy(all.Total[:ActionRetried], d.Uints())
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		i := Incident{Index: d.Uint(), AtMS: d.Int(), Action: Action(d.Byte()), Operation: d.Str(), Subject: d.Str()}
		d.Bad = d.Bad || i.Action >= ActionRetried
		all.Recent = append(all.Recent, i)
	}
	d.End()
	return all
}

// NoteIncident stores an incident. It is logged and reported only after its entry has been applied
// completely. cause may be nil.
func (t *Tx) NoteIncident(a Action, operation, subject string, cause *Failure) {
	i := Incident{Index: t.Index, AtMS: t.Wall, Action: a, Operation: operation, Subject: subject}
	all := DecodeIncidents(t.Get(KeyIncidents()))
	all.Total[a]++
	all.Recent = append(all.Recent[max(0, len(all.Recent)+1-maxRecentIncidents):], i)
	t.Set(KeyIncidents(), all.encode())
	if cause != nil {
		i.Panic, i.Stack = fmt.Sprint(cause.Value), cause.Stack
	}
	t.Incidents = append(t.Incidents, i)
}
