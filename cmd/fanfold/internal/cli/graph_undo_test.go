package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestGraphFile_CompensatesUnlessItSaysOtherwise(t *testing.T) {
	for options, want := range map[string]string{
		`{}`:                                     "true",
		`{"undo_uncertain":false}`:               "false",
		`{"settled":true,"undo_uncertain":true}`: "true",
		`{"settled":true}`:                       "set the option undo_uncertain",
	} {
		source := fmt.Appendf(nil, `{"v":1,"name":"saga","output":{"op":"step","step":"pay"},"steps":[
			{"name":"pay","kind":"task","task":"t","input":{"op":"input"},"undo":{"task":"t"},"options":%s}]}`, options)
		g, err := dag.Decode(source)
		if err != nil {
			t.Fatal(err)
		}
		g, err = undoUncertain(g, source)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(g.Steps[0].Options.UndoUncertain)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", options, got, want)
		}
	}
}
