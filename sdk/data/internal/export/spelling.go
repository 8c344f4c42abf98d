package export

import (
	"fmt"
	"io/fs"
	"path"
)

// Spelling caches the names in directories. A file system that ignores case has one directory for
// city=Nice and city=nice, in which the rows of one would replace those of the other.
type Spelling map[string]bool

// Check fails unless the directories above a file have exactly the names in its path.
func (s Spelling) Check(root fs.FS, file string) error {
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if s[dir] {
			continue
		}
		parent := path.Dir(dir)
		entries, err := fs.ReadDir(root, parent)
		if err != nil {
			return err
		}
		for _, e := range entries {
			s[path.Join(parent, e.Name())] = true
		}
		if !s[dir] {
			return fmt.Errorf("the file system does not tell the directory %q from one with another spelling: "+
				"give the column's values one case and one form of accents", dir)
		}
	}
	return nil
}
