package streaming

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

func TestRemoveFiles_SparesTheUsersFilesAndOtherJobs(t *testing.T) {
	store := t.TempDir()
	job, origin, other := sdk.NewJobID(), sdk.NewJobID(), sdk.NewJobID()
	stays := map[string]bool{
		shippedName(job, 0):               false,
		manifestName(job):                 false,
		"jobs/" + origin + "/only/inputs": false,
		"jobs/" + job + "/report.pdf":     true,
		shippedName(other, 0):             true,
	}
	for name := range stays {
		path := filepath.Join(store, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s := &session{state: new(state), checkpoint: checkpoint{Store: store}}
	for _, c := range []checkpoint{{Job: job, Store: store}, {Job: job, Origin: origin, Store: store}} {
		if err := s.removeFiles(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(store, name)); (err == nil) != want {
			t.Errorf("%s should stay: %v; Stat: %v", name, want, err)
		}
	}
}
