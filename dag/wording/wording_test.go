package wording

import (
	"errors"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestError_OfDecode(t *testing.T) {
	graph := func(fields string) string {
		return `{"v":1,"name":"w","steps":[{"name":"a","task":"t","input":{"op":"input"},` + fields + `}],"output":{"op":"step","step":"a"}}`
	}
	const field = "dag: the encoded graph: the field "
	for _, test := range [][2]string{
		{graph(`"options":{"timeout_ms":1500.5}`), field + "steps.options.timeout_ms has the number 1500.5 where an integer (int64) is expected"},
		{graph(`"options":{"run_all":"yes"}`), field + "steps.options.run_all has a string where a boolean is expected"},
		{graph(`"options":[]`), field + "steps.options has an array where an object is expected"},
		{graph(`"kind":1`), field + "steps.kind has a number where a string is expected"},
		{graph(`"until":{"op":{}}`), field + "steps.until.op has an object where a string is expected"},
		{graph(`"after":"b"`), field + "steps.after has a string where an array is expected"},
		{graph(`"after":[true]`), field + "steps.after has a boolean where a string is expected"},
		{`[]`, "dag: the encoded graph is not a JSON object with a version: found an array where an object is expected"},
		{graph(`"x":1`), `dag: the encoded graph: json: unknown field "x"`}, // clients match this text
		{graph(`"kind":"task","options":{"fan_in":2,"partition_by":"fan_in is for a fold: leave it out"}`),
			`dag: step "a": fan_in applies only to a fold: remove it` + "\n" +
				`dag: step "a": partition_by is "fan_in is for a fold: leave it out", which is not a JSON pointer: ` +
				"put a slash before each name, as in /customer/id"},
	} {
		_, err := dag.Decode([]byte(test[0]))
		if got := Error(err); got == nil || got.Error() != test[1] || !errors.Is(got, err) {
			t.Errorf("%s:\n got %v\nwant %s", test[0], got, test[1])
		}
	}
}

func TestFailure_KeepsTheApplicationsText(t *testing.T) {
	const (
		stored = "x is in more than ten years"
		shown  = "x is more than ten years in the future"
		parent = "job J, of item 1, ended as FAILURE: step s has failed: "
	)
	for _, test := range []struct{ errorType, cause, prefix, want string }{
		{"fanfold.BadDate", "", "", shown},
		{"*errors.errorString", "", "", stored},
		{"fanfold.InvalidResult", "", "", stored},
		{"fanfold.JobFailed", "fanfold.BadDate", parent, shown},
		{"fanfold.JobFailed", "ValueError", parent, stored},
		{"fanfold.JobFailed", "", parent, stored},
		{"fanfold.JobFailed", "fanfold.JobFailed", parent + parent, stored},
		{"fanfold.JobFailed", "fanfold.JobCanceled", "job J ended as CANCELED: ", stored},
		{"fanfold.Timeout", "", "2 of 2 items failed: ", shown},
	} {
		if got := failure(test.errorType, test.cause, test.prefix+stored); got != test.prefix+test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
	const mixed = "3 of 3 items failed: late (2); x\ndag: the step's name is wrong: y (1)"
	if got := failure("fanfold.Timeout", "", mixed); got != mixed {
		t.Errorf("the errors of several items became %q", got)
	}
	if got := Reason(stored); got != stored {
		t.Errorf("a user's reason became %q", got)
	}
}
