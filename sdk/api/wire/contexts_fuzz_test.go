package wire

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzReadContexts checks that a file is either rejected with its path in the error, or survives
// adding a context and a round trip.
func FuzzReadContexts(f *testing.F) {
	path := filepath.Join(f.TempDir(), "contexts.json")
	f.Setenv(ContextsVariable, path)
	testrun.FuzzBatch{Mutations: 500, Seeds: testrun.FuzzSeeds(
		`{"format":1,"current":"prod","contexts":{"prod":{"address":"a:7400,b:7400","tls":"/certs","token":"secret"},"dev":{"address":"c:1"}}}`,
		`{"format":1,"contexts":null}`,
	)}.Fuzz(f, func(t *testing.T, content []byte) {
		testrun.WriteFuzzFile(t, path, content)
		got, err := ReadContexts()
		if err != nil {
			if !strings.Contains(err.Error(), path) {
				t.Fatal(err)
			}
			return
		}
		got.Contexts["new"] = Context{Address: "d:2"}
		if content, err = got.Encode(); err != nil {
			t.Fatal(err)
		}
		testrun.WriteFuzzFile(t, path, content)
		if again, err := ReadContexts(); err != nil || !reflect.DeepEqual(got, again) {
			t.Fatalf("%+v came back as %+v, %v", got, again, err)
		}
	})
}
