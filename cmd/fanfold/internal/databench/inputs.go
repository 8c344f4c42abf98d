package databench

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// textFiles returns the sorted paths of the .go and .txt files under root, omitting hidden ones.
func textFiles(root string) (paths []string, err error) {
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		isText := strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".txt")
		if err == nil && d.Type().IsRegular() && isText && !strings.Contains(path, "/.") {
			paths = append(paths, path)
		}
		return err
	})
	slices.Sort(paths) // WalkDir visits a/b/c.go before a/b.go
	if err == nil && len(paths) == 0 {
		err = fmt.Errorf("%s contains no .go or .txt files: choose another directory with --text", root)
	}
	return paths, err
}

// writeText concatenates the files in texts, repeating them as needed, into a file of about size
// bytes.
func writeText(dir string, texts []string, size int64) (path string, err error) {
	path = filepath.Join(dir, "text.txt")
	return path, write(path, func(to *bufio.Writer) error {
		for left := size; left > 0; {
			before := left
			for _, text := range texts {
				if left <= 0 {
					break
				}
				file, err := os.Open(text)
				if err != nil {
					return err
				}
				n, err := io.Copy(to, io.LimitReader(file, left))
				_ = file.Close()
				if err != nil {
					return err
				}
				left -= n + 1
				_ = to.WriteByte('\n')
			}
			if left == before {
				return fmt.Errorf("the text files are empty")
			}
		}
		return nil
	})
}

// smallFiles is the number of files in the "files" workload.
const smallFiles = 100_000

// writeFiles splits the file text into about count files, at line boundaries.
func writeFiles(dir, text string, count int) (paths []string, err error) {
	from, err := os.Open(text)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return nil, err
	}
	lines := bufio.NewReaderSize(from, 1<<20)
	size, at := info.Size()/int64(count)+1, int64(0)
	for i := 0; at < info.Size(); i++ {
		path := filepath.Join(dir, "files", fmt.Sprintf("%03d", i/1000), fmt.Sprintf("%03d.txt", i%1000))
		if i%1000 == 0 {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				return nil, err
			}
		}
		paths = append(paths, path)
		err := write(path, func(to *bufio.Writer) error {
			for end := at + size; at < end; {
				line, err := lines.ReadSlice('\n') // a line that is longer than the buffer comes in pieces
				at += int64(len(line))
				if _, bad := to.Write(line); bad != nil || err == io.EOF {
					return bad
				}
				if err != nil && err != bufio.ErrBufferFull {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return paths, nil
}

// writeRecords writes 100-byte lines that start with a random ten-character key, as in standard
// sort benchmarks. If skewed is set, every other line has the same key.
func writeRecords(dir, name string, size int64, skewed bool) (path string, err error) {
	path = filepath.Join(dir, name+".txt")
	random := rand.New(rand.NewPCG(1, uint64(size)))
	return path, write(path, func(to *bufio.Writer) error {
		line := make([]byte, 100)
		for n := range size / 100 {
			u := random.Uint64()
			for i := range 10 {
				line[i] = ' ' + byte(u%94) + 1
				u /= 94
			}
			if skewed && n%2 == 0 {
				copy(line, "the same..")
			}
			copy(line[10:], fmt.Sprintf("  %032d  ", n))
			for i := 46; i < 99; i++ {
				line[i] = 'A' + byte((int64(i)/8+n)%26)
			}
			line[99] = '\n'
			if _, err := to.Write(line); err != nil {
				return err
			}
		}
		return nil
	})
}

func write(path string, fill func(*bufio.Writer) error) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	to := bufio.NewWriterSize(file, 64<<10)
	if err := fill(to); err != nil {
		return err
	}
	return to.Flush()
}

func (m *machine) text() ([]string, int64, error) {
	return m.file("text", func() (string, error) {
		texts, err := textFiles(m.Text)
		if err != nil {
			return "", err
		}
		return writeText(m.Dir, texts, m.Bytes)
	})
}

// texts returns m.Again hard links to the text, and their total size.
func (m *machine) texts() (paths []string, size int64, err error) {
	text, size, err := m.text()
	if err != nil {
		return nil, 0, err
	}
	dir := filepath.Join(m.Dir, "again")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, 0, err
	}
	for i := range max(m.Again, 1) {
		path := filepath.Join(dir, fmt.Sprintf("%03d.txt", i))
		if err := os.Link(text[0], path); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, 0, err
		}
		paths = append(paths, path)
	}
	return paths, size * int64(len(paths)), nil
}

func (m *machine) records() ([]string, int64, error) {
	return m.file("records", func() (string, error) { return writeRecords(m.Dir, "records", m.Bytes, false) })
}

func (m *machine) skewed() ([]string, int64, error) {
	return m.file("skewed", func() (string, error) { return writeRecords(m.Dir, "skewed", m.Bytes, true) })
}

func (m *machine) files() ([]string, int64, error) {
	text, size, err := m.text()
	if err == nil && m.smallPaths == nil {
		m.smallPaths, err = writeFiles(m.Dir, text[0], smallFiles)
	}
	return m.smallPaths, size, err
}

// file returns the generated input with the given name. It calls generate on first use.
func (m *machine) file(name string, generate func() (string, error)) ([]string, int64, error) {
	if m.generated[name] == "" {
		path, err := generate()
		if err != nil {
			return nil, 0, err
		}
		m.generated[name] = path
	}
	return []string{m.generated[name]}, m.Bytes, nil
}

func (m *machine) tree() (paths []string, size int64, err error) {
	if paths, err = textFiles(m.Text); err != nil {
		return nil, 0, err
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, 0, err
		}
		size += info.Size()
	}
	return paths, size, nil
}
