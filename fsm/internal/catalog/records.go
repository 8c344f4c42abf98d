package catalog

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// The byte that follows record.TagCatalog.
const (
	partDefinition = 'd'
	partRetired    = 'o'
	partRelease    = 'r'
	partSession    = 's'
	partUsage      = 'u'
	partMembers    = 'v'
	partArchived   = 'w'
	partArchive    = 'x'
)

const releaseIDBytes = 16

func key(part byte, namespace, rest string) []byte {
	return append([]byte{record.TagCatalog, part}, namespace+"\x00"+rest...)
}

func keyOfVersion(part byte, namespace, version, rest string) []byte {
	return key(part, namespace, version+"\x00"+rest)
}

func keyArchive(namespace string) []byte { return key(partArchive, namespace, "") }

func keySession(id uint64) []byte {
	return record.BigEndian.AppendUint64([]byte{record.TagCatalog, partSession}, id)
}

// definitionsOf is the prefix of a name's definitions. The first is the current one.
func definitionsOf(namespace, name string) []byte { return key(partDefinition, namespace, name+"\x00") }

// keyDefinition sorts workflows before tasks, because a workflow may have the name of one of its
// steps, and then newer releases first.
func keyDefinition(namespace string, w *fsmpb.Workflow, seq uint64) []byte {
	k := record.Encoder(definitionsOf(namespace, w.Name))
	k.Bool(len(w.Graph) == 0)
	return record.BigEndian.AppendUint64(k, ^seq)
}

func encodeWorkflow(w *fsmpb.Workflow) []byte {
	e := record.NewEncoder(int(Size(w)))
	e.Str(w.Name)
	e.Bytes(w.Graph)
	e.Bytes(w.Options)
	e.Str(w.Example)
	return e
}

func decodeWorkflow(b []byte) *fsmpb.Workflow {
	if b == nil {
		return nil
	}
	d := record.NewDecoder("workflow", bytes.Clone(b))
	w := &fsmpb.Workflow{Name: d.Str(), Graph: d.Some(), Options: d.Some(), Example: d.Str()}
	d.End()
	return w
}

// release is a list of workflows that some sessions have announced.
type release struct {
	sessions    uint64
	definitions [][]byte // their keys
}

func (r release) encode() []byte {
	e := record.NewEncoder(64 * len(r.definitions))
	e.Uint(r.sessions)
	e.List(r.definitions)
	return e
}

func decodeRelease(b []byte) (r release) {
	if b != nil {
		d := record.NewDecoder("release", bytes.Clone(b))
		r = release{d.Uint(), d.List()}
		d.End()
	}
	return r
}

// usage is what a namespace's definitions take, by Size.
type usage struct {
	live, retired uint64
	releases      uint64 // how many have appeared
}

func (u usage) encode() []byte {
	e := record.NewEncoder(16)
	e.Uint(u.live)
	e.Uint(u.retired)
	e.Uint(u.releases)
	return e
}

func decodeUsage(b []byte) (u usage) {
	if b != nil {
		d := record.NewDecoder("usage of workflows", b)
		u = usage{d.Uint(), d.Uint(), d.Uint()}
		d.End()
	}
	return u
}

func encodeMembers(sessions uint64) []byte {
	e := record.NewEncoder(4)
	e.Uint(sessions)
	return e
}

func decodeMembers(b []byte) (sessions uint64) {
	if b != nil {
		d := record.NewDecoder("sessions of a version", b)
		sessions = d.Uint()
		d.End()
	}
	return sessions
}

// archive lists the worker versions of a namespace that have archived definitions.
type archive struct {
	versions []string // in the order in which they last left a release
	size     uint64   // of their definitions, by Size
}

func (a archive) encode() []byte {
	e := record.NewEncoder(16 * len(a.versions))
	e.Strs(a.versions)
	e.Uint(a.size)
	return e
}

func decodeArchive(b []byte) (a archive) {
	if b != nil {
		d := record.NewDecoder("archive of workflows", b)
		a = archive{d.Strs(), d.Uint()}
		d.End()
	}
	return a
}
