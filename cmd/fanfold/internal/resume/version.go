package resume

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const (
	// smallFile is the size up to which a file counts by its content.
	smallFile = 1 << 20
	// contentBudget is how many bytes of a directory's or a job's small files count by content.
	contentBudget = 64 << 20
	// maxEntries is how many entries of a directory tree are examined.
	maxEntries = 100_000
	// settled is how old a file's last change must be for its times to prove that it is unchanged.
	// File systems round them, some to two seconds.
	settled = 2 * time.Second
	// maxHashes limits the cache of content hashes.
	maxHashes = 10_000
)

// Versions computes the versions of files and directories. The zero value is ready for use, and it
// is safe for concurrent use.
type Versions struct {
	// Exact makes files of any size count by content, so that a version outlasts a copy or touch.
	Exact bool

	mu     sync.Mutex
	hashes map[string]string // by path and metadata
}

func digest(sum hash.Hash) string { return base64.RawStdEncoding.EncodeToString(sum.Sum(nil)[:12]) }

func digestOf(text string) string {
	sum := sha256.New()
	_, _ = io.WriteString(sum, text)
	return digest(sum)
}

// Of returns a string that changes when a file or directory does, following links. It returns ""
// if the path is neither.
func (v *Versions) Of(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	return v.of(path, info)
}

func (v *Versions) of(path string, info fs.FileInfo) string {
	budget := int64(contentBudget)
	switch {
	case info.Mode().IsRegular():
		return v.file(path, info, &budget)
	case info.IsDir():
		return v.tree(path)
	}
	return ""
}

// OfAll returns one version for a list of files, leaving out those that are missing.
func (v *Versions) OfAll(paths []string) string {
	sum, budget := sha256.New(), int64(contentBudget)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			fmt.Fprintf(sum, "%q %s\n", path, v.file(path, info, &budget))
		}
	}
	return digest(sum)
}

// metadataOf includes the inode and change time, which a tool cannot preserve.
func metadataOf(info fs.FileInfo) string {
	inode, changed := identity(info)
	return fmt.Sprint(info.Size(), info.ModTime().UnixNano(), inode, changed.UnixNano())
}

// file returns a hash of a file's content, or of its metadata if it is large or unreadable.
func (v *Versions) file(path string, info fs.FileInfo, budget *int64) string {
	metadata := metadataOf(info)
	if !v.Exact && info.Size() > min(smallFile, *budget) {
		return digestOf(metadata)
	}
	*budget -= info.Size()
	key := path + "\x00" + metadata
	v.mu.Lock()
	version, ok := v.hashes[key]
	v.mu.Unlock()
	if ok {
		return version
	}
	_, changed := identity(info)
	old := time.Since(changed) > settled
	file, err := os.Open(path)
	if err != nil {
		return digestOf(metadata)
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.CopyN(sum, file, info.Size()); err != nil && err != io.EOF {
		return digestOf(metadata)
	}
	version = digest(sum)
	if old {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.hashes == nil || len(v.hashes) == maxHashes {
			v.hashes = map[string]string{}
		}
		v.hashes[key] = version
	}
	return version
}

// appended reports whether a file has only grown since it had the given size and version. Of a
// file that does not count by content, that is assumed.
func (v *Versions) appended(path string, size int64, version string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	if info, err := file.Stat(); err != nil || info.Size() <= size {
		return false
	} else if !v.Exact && size > smallFile {
		return true
	}
	sum := sha256.New()
	_, err = io.CopyN(sum, file, size)
	return err == nil && digest(sum) == version
}

// incomplete marks the version of a directory that was not examined to its end.
const incomplete = "?"

// tree returns a hash of the names and files below a directory.
func (v *Versions) tree(root string) string {
	sum, budget, mark := sha256.New(), int64(contentBudget), ""
	if !Walk(root, func(path string, info fs.FileInfo) {
		fmt.Fprintf(sum, "%q ", path)
		if info.Mode().IsRegular() {
			fmt.Fprintln(sum, v.file(path, info, &budget))
		}
	}) {
		mark = incomplete
	}
	return mark + digest(sum)
}

// Walk visits what is below a directory in lexical order, following links. It skips the
// directories of Git and of Python's bytecode, which change by themselves. It returns false if it
// has stopped at its limit on entries.
func Walk(root string, visit func(path string, info fs.FileInfo)) (complete bool) {
	left := maxEntries
	var walk func(dir string, ancestors []fs.FileInfo)
	walk = func(dir string, ancestors []fs.FileInfo) {
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			left--
			if left < 0 {
				return
			}
			path := filepath.Join(dir, e.Name())
			info, err := os.Stat(path)
			if err != nil || e.Name() == "__pycache__" || e.Name() == ".git" {
				continue
			}
			visit(path, info)
			if info.IsDir() && !slices.ContainsFunc(ancestors, func(a fs.FileInfo) bool { return os.SameFile(a, info) }) {
				walk(path, append(ancestors, info))
			}
		}
	}
	if info, err := os.Stat(root); err == nil {
		walk(root, []fs.FileInfo{info})
	}
	return left >= 0
}
