package humanize

import "strings"

// stateNames lists the states whose name is not simply the API's word. The API has different words
// for jobs, tasks and attempts that are in the same state.
var stateNames = map[string]string{
	"PENDING": "Queued",
	"STARTED": "Running",
	"RUNNING": "In progress", // unfinished, whether or not a task is running
	"RETRY":   "Retrying",
	"SUCCESS": "Succeeded",
	"FAILURE": "Failed",
	"DEAD":    "Failed",
	"ERROR":   "Failed",
	"TIMEOUT": "Timed out",
	"SILENT":  "No heartbeat",
	"UNDOING": "Compensating",
	"UNDONE":  "Compensated",
	"REFUSED": "Rejected",
}

// State returns the name that all pages use for a state of the API.
func State(state string) string {
	if name, ok := stateNames[state]; ok || state == "" {
		return name
	}
	return state[:1] + strings.ToLower(strings.ReplaceAll(state[1:], "_", " "))
}

// ErrorType returns the type of an error, or "" for the types of Go's errors.New, errors.Join and
// fmt.Errorf, which say nothing about it.
func ErrorType(name string) string {
	switch name {
	case "*errors.errorString", "*errors.joinError", "*fmt.wrapError", "*fmt.wrapErrors":
		return ""
	}
	return name
}
