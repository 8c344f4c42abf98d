package catalog

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A pinned job runs only on the workers of its version, and would wait forever at a step that only
// another version has. So the rules for the current definition are applied to those workers alone.
//
// When the last worker of a version leaves a release, the release's definitions are copied to an
// archive, for the jobs that start while it restarts. Every commit may be a version, so the archive
// has limits of its own, and drops the version that stopped first.
const (
	maxArchivedVersions = 32
	maxArchiveBytes     = 8 << 20 // by Size
)

// reader is the part that a transaction and a view have in common.
type reader struct {
	get  func(key []byte) []byte
	each func(prefix []byte, f func(key, value []byte))
}

func readerOf(t *txn.Tx) reader {
	return reader{t.Get, func(prefix []byte, f func(key, value []byte)) {
		t.Ascend(prefix, record.PrefixEnd(prefix), 0, f)
	}}
}

// ofVersion returns the definition that the workers of a version give a name, or nil.
func (r reader) ofVersion(namespace, name, version string) *fsmpb.Workflow {
	var releases, definitions [][]byte
	members := keyOfVersion(partMembers, namespace, version, "")
	r.each(members, func(k, _ []byte) {
		releases = append(releases, key(partRelease, namespace, string(k[len(members):])))
	})
	prefix := definitionsOf(namespace, name)
	for _, at := range releases {
		for _, k := range decodeRelease(r.get(at)).definitions {
			if bytes.HasPrefix(k, prefix) {
				definitions = append(definitions, k)
			}
		}
	}
	if len(definitions) == 0 {
		return decodeWorkflow(r.get(keyOfVersion(partArchived, namespace, version, name)))
	}
	return decodeWorkflow(r.get(slices.MinFunc(definitions, bytes.Compare)))
}

// keyMembers returns the key that counts a session in the release with the key at.
func keyMembers(s *dispatch.Session, at []byte) []byte {
	return keyOfVersion(partMembers, s.Namespace, s.Version, string(at[len(at)-releaseIDBytes:]))
}

func joinVersion(t *txn.Tx, s *dispatch.Session, at []byte) {
	if s.Version == "" || !t.Since(meta.VersionPinnedGraphs) {
		return
	}
	k := keyMembers(s, at)
	t.Spend(txn.KeyCost)
	t.Set(k, encodeMembers(decodeMembers(t.Get(k))+1))
}

// leaveVersion reverts joinVersion. Precondition: the definitions of r still exist.
func leaveVersion(t *txn.Tx, s *dispatch.Session, at []byte, r release) {
	if s.Version == "" || !t.Since(meta.VersionPinnedGraphs) {
		return
	}
	k := keyMembers(s, at)
	if n := decodeMembers(t.MustGet(k)); n > 1 {
		t.Set(k, encodeMembers(n-1))
		return
	}
	t.Del(k)
	open(t, s.Namespace).archive(s.Version, r)
}

// Upgraded counts the sessions that have announced their workflows before VersionPinnedGraphs. The
// workers of an old version may never restart.
func Upgraded(t *txn.Tx, before uint32) {
	if before >= meta.VersionPinnedGraphs || !t.Since(meta.VersionPinnedGraphs) {
		return
	}
	var sessions []uint64
	readerOf(t).each([]byte{record.TagCatalog, partSession}, func(k, _ []byte) {
		sessions = append(sessions, record.BigEndian.Uint64(k[2:]))
	})
	for _, id := range sessions {
		joinVersion(t, t.Env.Session(id), t.MustGet(keySession(id)))
	}
}

// archive keeps the definitions of a release as the last ones of a version.
func (e *editor) archive(version string, r release) {
	a := decodeArchive(e.t.Get(keyArchive(e.namespace)))
	a.versions = slices.DeleteFunc(a.versions, func(other string) bool { return other == version })
	a.versions = append(a.versions, version)
	for _, k := range r.definitions {
		w := decodeWorkflow(e.t.MustGet(k))
		at := keyOfVersion(partArchived, e.namespace, version, w.Name)
		if old := decodeWorkflow(e.t.Get(at)); old != nil {
			a.size -= Size(old)
		}
		e.spend(w)
		e.t.Set(at, encodeWorkflow(w))
		a.size += Size(w)
	}
	for len(a.versions) > maxArchivedVersions || a.size > maxArchiveBytes {
		e.dropOldest(&a)
	}
	e.saveArchive(a)
}

// dropOldest deletes a definition of the oldest version, or that version if it has none left.
func (e *editor) dropOldest(a *archive) {
	w := first(e.t, keyOfVersion(partArchived, e.namespace, a.versions[0], ""))
	if w == nil {
		a.versions = a.versions[1:]
		return
	}
	e.dropArchived(a, a.versions[0], w)
}

// unarchive deletes the definitions of a name from all archived versions.
func (e *editor) unarchive(name string) {
	a := decodeArchive(e.t.Get(keyArchive(e.namespace)))
	for _, version := range a.versions {
		if w := decodeWorkflow(e.t.Get(keyOfVersion(partArchived, e.namespace, version, name))); w != nil {
			e.dropArchived(&a, version, w)
		}
	}
	e.saveArchive(a)
}

func (e *editor) dropArchived(a *archive, version string, w *fsmpb.Workflow) {
	e.spend(w)
	e.t.Del(keyOfVersion(partArchived, e.namespace, version, w.Name))
	a.size -= Size(w)
}

// shrinkArchive calls dropOldest up to limit times, and returns how often.
func (e *editor) shrinkArchive(limit int) (removed int) {
	if !e.t.Since(meta.VersionPinnedGraphs) {
		return 0
	}
	a := decodeArchive(e.t.Get(keyArchive(e.namespace)))
	for ; removed < limit && len(a.versions) > 0; removed++ {
		e.dropOldest(&a)
	}
	if removed > 0 {
		e.saveArchive(a)
	}
	return removed
}

func (e *editor) saveArchive(a archive) {
	if len(a.versions) == 0 {
		e.t.Del(keyArchive(e.namespace))
	} else {
		e.t.Set(keyArchive(e.namespace), a.encode())
	}
}
