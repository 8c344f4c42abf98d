package api

import (
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/signalcheck"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// checkSignalValues rejects values that the receiving job would take for a "no", or could not
// decode.
func (s *server) checkSignalValues(eng *engine.Engine, c *fsmpb.SendSignal, values ...[]byte) error {
	v := s.host.Machine().View()
	defer v.Close()
	g, version, err := v.Listener(c)
	if err != nil || g == nil {
		return err
	}
	for _, value := range values {
		if err := g.Suits(c.Name, value); err != nil {
			return convert.Invalid("%v", err)
		}
		if !s.signalTypes.Doubts(c.Name, value) {
			continue
		}
		q := &apiv1.DescribeSignalRequest{Namespace: c.Namespace, Name: c.Name, Version: version}
		if err := s.checkSignalKind(eng, q, g, value); err != nil {
			return err
		}
	}
	return nil
}

// checkStartSignal is checkSignalKind for a signal that comes with a submission, or nil.
func (s *server) checkStartSignal(eng *engine.Engine, signal *apiv1.JobSignal, job *fsmpb.SubmitJob) error {
	if signal == nil || !s.signalTypes.Doubts(signal.Name, signal.Value) {
		return nil
	}
	g, err := dag.Decode(job.Graph)
	if err != nil {
		return convert.Invalid("the graph is not right: %v", err)
	}
	// An existing job may be pinned to any version, so the workers of all must agree.
	q := &apiv1.DescribeSignalRequest{Namespace: job.Namespace, Name: signal.Name}
	return s.checkSignalKind(eng, q, g, signal.Value)
}

// checkSignalKind rejects a kind of JSON that none of the workers of a graph could decode.
func (s *server) checkSignalKind(eng *engine.Engine, q *apiv1.DescribeSignalRequest, g *dag.Graph, value []byte) error {
	q.Tasks = signalcheck.Readers(g, maxSignalTasks)
	if err := signalcheck.Kinds(s.signalTypes.Example(eng, q), value); err != nil {
		return convert.Invalid("the job's workers cannot decode this signal %s: %v", q.Name, err)
	}
	return nil
}
