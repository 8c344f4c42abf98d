//go:build full

package textfiles

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func write(t testing.TB, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWords_AreMaximalRunsOfASCIILetters(t *testing.T) {
	var got []string
	for word := range Words([]byte("  It's 3 o'clock, naïve_Reader@[`{\n\nend")) {
		got = append(got, string(word))
	}
	want := []string{"It", "s", "o", "clock", "na", "ve", "Reader", "end"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestFind_TakesTextFilesInPathOrder(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{"b.txt": "two", "a/z.txt": "one", "binary": "x\x00y", "empty": ""})
	if err := os.Symlink(filepath.Join(dir, "b.txt"), filepath.Join(dir, "link")); err != nil {
		t.Skip("no symbolic links here:", err)
	}
	c, err := Find(dir)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"a/z.txt", "b.txt", "empty"}, c.Files); diff != "" {
		t.Error(diff)
	}
	if c.Bytes != 6 || c.Unreadable != 0 {
		t.Errorf("bytes %d, unreadable %d; want 6, 0", c.Bytes, c.Unreadable)
	}
}

func TestFind_OfOneFileOrOfNothing(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{"one.txt": "a b"})
	if _, err := Find(filepath.Join(dir, "missing")); err == nil {
		t.Error("a missing folder was found")
	}
	c, err := Find(filepath.Join(dir, "one.txt"))
	if err != nil {
		t.Fatal(err)
	}
	if got := words(t, c, 0); !cmp.Equal(got, []string{"0:a", "0:b"}) {
		t.Errorf("words of a single file: %q", got)
	}
}

// TestCut_LosesNoWord cuts random texts anywhere and finds every word once, in its file.
func TestCut_LosesNoWord(t *testing.T) {
	testrun.Check(t, func(r *rapid.T) {
		dir, err := os.MkdirTemp(t.TempDir(), "")
		if err != nil {
			r.Fatal(err)
		}
		texts := rapid.SliceOfN(rapid.StringOfN(rapid.RuneFrom([]rune("aZb \n.é")), 0, 1500, -1), 1, 4).Draw(r, "texts")
		var want []string
		for i, text := range texts {
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte(text), 0o644); err != nil {
				r.Fatal(err)
			}
			for _, word := range bytes.FieldsFunc([]byte(text), func(c rune) bool { return c > 'z' || !letter(byte(c)) }) {
				want = append(want, fmt.Sprintf("%d:%s", i, word))
			}
		}
		c, err := Find(dir)
		if err != nil {
			r.Fatal(err)
		}
		size := rapid.Int64Range(1, 2000).Draw(r, "size")
		if diff := cmp.Diff(want, words(t, c, size)); diff != "" {
			r.Error(diff)
		}
	})
}

// A text has the same words in every encoding.
func TestFind_FilesAsWindowsSavesThem(t *testing.T) {
	text := "name;town\r\nJosé;Köln\r\n" + strings.Repeat("some more words, and a long onethatiscutapart\r\n", 300)
	wide := func(order binary.AppendByteOrder, text string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune(text)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	latin := strings.NewReplacer("é", "\xe9", "ö", "\xf6").Replace(text)
	dir := t.TempDir()
	forms := map[string]string{
		"a": text, "b": "\ufeff" + text, "c": wide(binary.LittleEndian, "\ufeff"+text), "d": wide(binary.BigEndian, "\ufeff"+text),
		"e": wide(binary.LittleEndian, text), "f": latin,
	}
	write(t, dir, forms)
	write(t, dir, map[string]string{"binary": "\x01\x00\x00\x00", "utf32": "\xff\xfe\x00\x00a\x00\x00\x00", "odd": "x\x00y"})
	c, err := Find(dir)
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Files) != len(forms) {
		t.Fatalf("the text files are %q", c.Files)
	}
	found := map[string][]string{}
	for _, w := range words(t, c, 100) {
		file, word, _ := strings.Cut(w, ":")
		found[file] = append(found[file], word)
	}
	for n := range c.Files {
		if diff := cmp.Diff(found["0"], found[fmt.Sprint(n)]); diff != "" || len(found["0"]) < 2000 {
			t.Errorf("%s has other words than %s: %.500s", c.Files[n], c.Files[0], diff)
		}
	}
}

// words lists what the splits of the corpus yield, as file:word.
func words(t testing.TB, c *Corpus, size int64) []string {
	t.Helper()
	var all []string
	for _, split := range c.Cut(size) {
		for _, part := range split.Parts {
			data, err := split.Read(part)
			if err != nil {
				t.Fatal(err)
			}
			for word := range Words(data) {
				all = append(all, fmt.Sprintf("%d:%s", part.File, word))
			}
		}
	}
	return all
}
