package tzdata

import (
	"bytes"
	_ "embed"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

//go:embed release.txt
var embedded string

// Release is the release of the IANA database that is embedded in this binary.
var Release = strings.TrimSpace(embedded)

// Database is one release of the time zone database: the embedded one, or a newer one on the host.
type Database struct {
	Release string // such as 2026f; later releases compare greater
	dir     string // directory on the host; "" for the embedded database
}

// systemDirs are the system locations of the database, as in package time.
var systemDirs = []string{"/usr/share/zoneinfo", "/usr/share/lib/zoneinfo", "/usr/lib/locale/TZ", "/etc/zoneinfo"}

// Newest returns the host's database if it is newer than the embedded one. It looks in the
// directory named by the environment variable ZONEINFO, as all Go programs do, or else in the
// system's locations.
func Newest() Database {
	if dir := os.Getenv("ZONEINFO"); dir != "" {
		return NewestOf(dir)
	}
	return NewestOf(systemDirs...)
}

// NewestOf returns the newest of the embedded database and those in dirs.
func NewestOf(dirs ...string) Database {
	newest := Database{Release: Release}
	for _, dir := range dirs {
		if release := releaseIn(dir); release > newest.Release {
			newest = Database{release, dir}
		}
	}
	return newest
}

var releasePattern = regexp.MustCompile(`^(?:# version )?([0-9]{4}[a-z]{1,2})\b`)

// releaseIn returns the release of the database in a directory, or "" if it is not recorded.
func releaseIn(dir string) string {
	for _, name := range []string{"tzdata.zi", "+VERSION"} {
		if b, err := readStart(filepath.Join(dir, name), 64); err == nil {
			if m := releasePattern.FindSubmatch(b); m != nil {
				return string(m[1])
			}
		}
	}
	return ""
}

func readStart(path string, n int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, n))
}

// maxRulesBytes exceeds the size of any zone's rules.
const maxRulesBytes = 64 << 10

// Load returns the rules of a zone as a TZif file, and their release. A zone that the host's
// database lacks, as some systems omit old names, comes from the embedded one.
func (d Database) Load(name string) (rules []byte, release string, err error) {
	first, _, _ := strings.Cut(name, "/")
	// The directories "posix" and "right" hold copies of the zones, the latter with leap seconds.
	if d.dir != "" && fs.ValidPath(name) && first != "right" && first != "posix" {
		rules, err = readStart(filepath.Join(d.dir, filepath.FromSlash(name)), maxRulesBytes)
		if err == nil && bytes.HasPrefix(rules, []byte("TZif")) {
			if _, err := time.LoadLocationFromTZData(name, rules); err == nil {
				return rules, d.Release, nil
			}
		}
	}
	rules, err = Load(name)
	return rules, Release, err
}
