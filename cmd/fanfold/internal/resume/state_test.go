package resume

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRoot_ExpiresOnlyItsOwnNames(t *testing.T) {
	for _, variable := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(variable, t.TempDir())
	}
	dir, err := Root("fanfold-map", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	key := KeyOf("a command").Name()
	expires := map[string]bool{
		key: true, key + ".run": true, key + ".node": true, key + ".received": true, ".new-123": true,
		"notes.txt": false, key + ".node.bak": false, "old-" + key: false, ".new-ideas": false,
	}
	for name := range expires {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-2*time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Root("fanfold-map", time.Hour); err != nil {
		t.Fatal(err)
	}
	for name, want := range expires {
		if _, err := os.Stat(filepath.Join(dir, name)); os.IsNotExist(err) != want {
			t.Errorf("%s: %v, want deleted = %t", name, err, want)
		}
	}
}
