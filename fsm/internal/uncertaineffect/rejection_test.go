package uncertaineffect

import (
	"os"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// A worker that rewords one of these errors would silently lose compensations.
func TestRejects_KnowsTheWorkersOwnErrors(t *testing.T) {
	const command = "cmd/fanfold/internal/exectask/exectask.go"
	for file, messages := range map[string][]string{
		"sdk/ruby/lib/fanfold/attempt.rb":  {"the result cannot be serialized: "},
		"sdk/ruby/lib/fanfold/reporter.rb": {"the report was rejected: "},
		"sdk/dotnet/Fanfold.cs": {
			"the result cannot be serialized: ", "the result exceeds 64 MiB", "the outcome could not be reported: ",
		},
		command: {
			"the command's output is not valid UTF-8", "the command's output is not valid JSON",
			"the command wrote more than ",
		},
		"sdk/internal/worker/outcome.go": {"%w: the value has "},
	} {
		source, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, message := range messages {
			if !strings.Contains(string(source), `"`+message) {
				t.Errorf("%s no longer has the error %q", file, message)
			}
			if Rejects(&fsmpb.Error{Type: "Error", Message: strings.Replace(message, "%w", "too large", 1)}) {
				t.Errorf("%q counts as a rejection", message)
			}
		}
	}
	if !Rejects(&fsmpb.Error{Type: "Error", Message: "the card was declined"}) {
		t.Error("a handler's error does not count as a rejection")
	}
}
