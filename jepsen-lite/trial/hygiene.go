package trial

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/fanfold/fanfold/jepsen-lite/evidence"
)

// readVitals returns two resource samples of each node: the last before the load, and the very
// last, which is taken after workers and clients have disconnected.
func (t *trial) readVitals() (all []evidence.NodeVitals, err error) {
	began := t.evidence.Start.UnixMilli()
	for _, n := range t.site.Nodes {
		v := evidence.NodeVitals{Node: n.ID, Bytes: map[string]int64{}}
		err = errors.Join(err, scan(n.Vitals, func(_ int, line string) {
			var now evidence.Vitals
			if json.Unmarshal([]byte(line), &now) != nil {
				return // a killed process left a torn line
			}
			if now.UnixMS <= began {
				v.Before = now
			}
			v.After = now
		}))
		for _, part := range []string{"raft", "state"} {
			v.Bytes[part] = sizeOf(filepath.Join(n.Data, part))
		}
		all = append(all, v)
	}
	return all, err
}

// sizeOf returns the total size of the files below dir.
func sizeOf(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if info, err := d.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil // skip files that are deleted during the walk
	})
	return bytes
}
