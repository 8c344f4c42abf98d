package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// CopyState copies a closed state on the operating system's disk to the directory to.
//
// It adds Pebble's markers if they are missing: they are empty files, which some tools do not copy.
// If that selects an unfinished manifest, the copy is an older state, so the caller must check it
// against the log.
func (d *StateDir) CopyState(state Current, to string) error {
	if err := os.CopyFS(to, os.DirFS(d.Join(state.Name()))); err != nil {
		return err
	}
	names, err := d.StoreFS().List(to)
	if err != nil {
		return err
	}
	var newest uint64
	for _, name := range names {
		// Pebble rejects a damaged file of options, although it needs none.
		if strings.HasPrefix(name, "OPTIONS-") {
			if err := os.RemoveAll(filepath.Join(to, name)); err != nil {
				return err
			}
		}
		var number uint64
		if _, err := fmt.Sscanf(name, "MANIFEST-%d", &number); err == nil && storeFile.MatchString(name) {
			newest = max(newest, number)
		}
	}
	if newest == 0 {
		return nil
	}
	for marker, value := range map[string]string{
		"marker.manifest.":       fmt.Sprintf("MANIFEST-%06d", newest),
		"marker.format-version.": pebble.FormatTableFormatV6.String(),
	} {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, marker) }) {
			continue
		}
		if err := os.WriteFile(filepath.Join(to, marker+"000001."+value), nil, 0o600); err != nil {
			return err
		}
	}
	return nil
}
