package textfiles

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"unicode/utf8"
)

// sniffBytes is how much of a file is read to decide whether it is text.
const sniffBytes = 8 << 10

// Corpus lists the text files under one directory, in path order. A file's index in Files is its
// number.
type Corpus struct {
	// Root is the directory's absolute path, with symbolic links resolved.
	Root string
	// Files holds slash-separated paths relative to Root, and Sizes their sizes as [File.Size]
	// reports them.
	Files []string
	Sizes []int64
	// Bytes is the sum of Sizes.
	Bytes int64
	// Unreadable counts the files and directories that were skipped because they could not be
	// opened, or because their names are not UTF-8 and so cannot be encoded in JSON.
	Unreadable int
}

// Find lists the text files under root, which may also be a single file. It fails if root cannot be
// read, and skips and counts unreadable entries below it. The result is deterministic.
func Find(root string) (*Corpus, error) {
	absolute, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	if absolute, err = filepath.EvalSymlinks(absolute); err != nil {
		return nil, err
	}
	c := &Corpus{Root: absolute}
	err = filepath.WalkDir(absolute, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			if path == absolute {
				return err
			}
			c.Unreadable++
			return nil
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		return c.add(path)
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// add adds a regular file to the corpus if it is text.
func (c *Corpus) add(path string) error {
	name, err := filepath.Rel(c.Root, path)
	if err != nil {
		return fmt.Errorf("path of %s below %s: %w", path, c.Root, err)
	}
	if !utf8.ValidString(name) {
		c.Unreadable++
		return nil
	}
	size, text, err := sniff(path)
	if err != nil {
		c.Unreadable++
		return nil
	}
	if !text {
		return nil
	}
	c.Files = append(c.Files, filepath.ToSlash(name))
	c.Sizes = append(c.Sizes, size)
	c.Bytes += size
	return nil
}

// Path returns the local path of a file of the corpus.
func (c *Corpus) Path(file int) string {
	return filepath.Join(c.Root, filepath.FromSlash(c.Files[file]))
}

// sniff returns a file's size and whether its beginning looks like text.
func sniff(path string) (size int64, text bool, err error) {
	f, err := Open(path)
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	text, err = f.isText()
	return f.Size(), text, err
}
