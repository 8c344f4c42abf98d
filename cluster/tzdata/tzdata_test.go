package tzdata

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Package time can read every zone that Load returns.
func TestLoad_FindsEveryTimeZone(t *testing.T) {
	all, err := files()
	if err != nil || len(all) < 500 {
		t.Fatalf("%d zones: %v", len(all), err)
	}
	for name := range all {
		data, err := Load(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := time.LoadLocationFromTZData(name, data); err != nil || len(data) > 16<<10 {
			t.Errorf("%s, %d bytes: %v", name, len(data), err)
		}
	}
	data, _ := Load("Europe/Berlin")
	berlin, _ := time.LoadLocationFromTZData("Europe/Berlin", data)
	if _, offset := time.Date(2040, 7, 1, 0, 0, 0, 0, berlin).Zone(); offset != 7200 {
		t.Errorf("Berlin is %d s ahead in the summer of 2040", offset)
	}
}

func TestLoad_AnUnknownNameIsNamed(t *testing.T) {
	for name, want := range map[string]string{
		"europe/berlin": "use Europe/Berlin", "Mars/Base": `unknown time zone "Mars/Base"`,
		"../etc/passwd": "unknown time zone", "Europe/": "unknown time zone", "": "unknown time zone",
	} {
		if _, err := Load(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// A newer host database is used, except for zones that it lacks or whose files are invalid.
func TestNewestOf_TakesTheMachinesWhenItIsNewer(t *testing.T) {
	tokyo, _ := Load("Asia/Tokyo")
	dir := t.TempDir()
	write := func(name, text string) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o777),
			os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"Europe/Berlin", "right/Europe/Paris"} {
		write(name, string(tokyo))
	}
	write("Europe/Rome", "no rules")
	for text, want := range map[string]string{
		"# version 2001a\n": Release, "# version 2099b\n": "2099b", "2099c": "2099c", "# version ./etc\n": Release,
		"": Release,
	} {
		name := "tzdata.zi"
		if strings.HasPrefix(text, "2") {
			name = "+VERSION"
			os.Remove(filepath.Join(dir, "tzdata.zi"))
		}
		write(name, text)
		d := NewestOf(filepath.Join(dir, "missing"), dir)
		if d.Release != want {
			t.Errorf("%q: %s, want %s", text, d.Release, want)
		}
		os.Remove(filepath.Join(dir, name))
	}
	write("tzdata.zi", "# version 2099b")
	d := NewestOf(dir)
	for name, want := range map[string]string{"Europe/Berlin": "2099b", "Europe/Rome": Release, "Europe/Paris": Release} {
		rules, release, err := d.Load(name)
		if err != nil || release != want || bytes.Equal(rules, tokyo) != (name == "Europe/Berlin") {
			t.Errorf("%s is of release %s: %v; want %s", name, release, err, want)
		}
	}
	for _, name := range []string{"right/Europe/Paris", "../" + filepath.Base(dir) + "/Europe/Berlin", "tzdata.zi", "", "Mars/Base"} {
		if _, _, err := d.Load(name); err == nil {
			t.Errorf("%q is taken for a zone", name)
		}
	}
}
