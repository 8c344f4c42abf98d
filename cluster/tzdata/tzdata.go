// Package tzdata (server internals) provides the rules of all time zones. The leader's rules are
// written to the log, so that all replicas compute the same scheduled runs regardless of their
// hosts' databases.
//
// update.sh builds zoneinfo.zip from Debian's tzdata package of the IANA time zone database, which
// is in the public domain, and records its release in release.txt. Package time/tzdata is no
// substitute: it has an older release, and does not expose the bytes.
package tzdata

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"strings"
	"sync"
)

//go:embed zoneinfo.zip
var archive []byte

// files are the entries of the archive by name.
var files = sync.OnceValues(func() (map[string]*zip.File, error) {
	r, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, fmt.Errorf("zones: %w", err)
	}
	all := make(map[string]*zip.File, len(r.File))
	for _, f := range r.File {
		if !strings.HasSuffix(f.Name, "/") {
			all[f.Name] = f
		}
	}
	return all, nil
})

// Load returns the embedded rules of a zone as a TZif file (RFC 9636), for
// time.LoadLocationFromTZData. The error for an unknown name suggests what to use.
func Load(name string) ([]byte, error) {
	all, err := files()
	if err != nil {
		return nil, err
	}
	f := all[name]
	if f == nil {
		for known := range all {
			if strings.EqualFold(known, name) {
				return nil, fmt.Errorf("unknown time zone %q: use %s", name, known)
			}
		}
		return nil, fmt.Errorf("unknown time zone %.64q: use an IANA name, such as Europe/Berlin or UTC", name)
	}
	r, err := f.Open()
	if err != nil {
		return nil, fmt.Errorf("zones: %s: %w", name, err)
	}
	defer r.Close()
	return io.ReadAll(r)
}
