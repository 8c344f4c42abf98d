package kernel

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A new job gets the declared defaults of its tasks written into its graph, so later declarations
// do not affect it. Every job passes through SubmitJob, which covers schedules, webhooks, callbacks
// and child jobs too.

// optionTimeout is the field number of JobOptions.timeout_ms.
const optionTimeout protowire.Number = 12

type resolutionKey struct {
	planKey
	unset string // JobOptions.no_defaults
}

// resolution is the cached effect of the declarations on one submitted graph.
type resolution struct {
	key          resolutionKey
	declarations *Declarations
	graph        *dag.Graph // nil: the submitted graph stays as it is
	encoded      []byte
	hash         record.GraphHash
	jobTimeoutMS int64
}

// resolve returns what the defaults change in a submission, or nil if they change nothing.
func (t *Tx) resolve(namespace string, hash record.GraphHash, g *dag.Graph, opts *fsmpb.JobOptions) *resolution {
	m := t.M
	d := m.Declarations()
	if !d.Any() {
		return nil
	}
	key := resolutionKey{planKey{hash, namespace}, strings.Join(opts.NoDefaults, " ")}
	r := m.lastResolution
	if r == nil || r.key != key {
		r = m.resolutions.Get(key)
	}
	if r == nil || r.declarations != d {
		key.namespace = strings.Clone(namespace) // it may be a part of a log entry
		r = newResolution(key, d, g, opts.NoDefaults)
		size := 256
		if r.graph != nil {
			size += graphBytes(r.graph, r.encoded)
		}
		m.resolutions.Put(key, r, size)
	}
	if m.lastResolution = r; r.graph == nil && r.jobTimeoutMS == 0 {
		return nil
	}
	return r
}

func newResolution(key resolutionKey, d *Declarations, g *dag.Graph, unset []string) *resolution {
	r, declared := &resolution{key: key, declarations: d}, d.In(key.namespace)
	if encoded := g.WithTaskDefaults(declared, unset); encoded != nil {
		// Decode fails only if the defaults push the graph over its size limit. It then runs as submitted.
		if filled, err := dag.Decode(encoded); err == nil {
			r.graph, r.encoded, r.hash = filled, encoded, GraphHashOf(encoded)
		}
	}
	if single(g) && g.Name == g.Step(0).Task {
		o, _ := declared(g.Name)
		r.jobTimeoutMS = o.JobTimeoutMS
	}
	return r
}

// withJobTimeout adds the task's declared job timeout to options that have none.
func (r *resolution) withJobTimeout(raw []byte, opts *fsmpb.JobOptions) ([]byte, *fsmpb.JobOptions) {
	if r.jobTimeoutMS == 0 || opts.TimeoutMs != 0 {
		return raw, opts
	}
	raw = protowire.AppendVarint(protowire.AppendTag(bytes.Clone(raw), optionTimeout, protowire.VarintType), uint64(r.jobTimeoutMS))
	opts, err := ParseOptions(raw)
	record.Must(err)
	return raw, opts
}
