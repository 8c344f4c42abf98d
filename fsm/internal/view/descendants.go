package view

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// EachInFamily calls f for a job and its retained descendants, breadth first. It follows the links
// of parents, so it leaves out children that a retry has replaced. It looks up at most limit jobs,
// and returns their number and whether there are more.
func (v View) EachInFamily(
	top record.JobID, limit int, f func(record.JobID, *dag.Graph),
) (n int, more bool, err error) {
	defer record.Catch(&err)
	queue := []record.JobID{top}
	for ; n < len(queue); n++ {
		id := queue[n]
		stored := v.Disk.Get(record.KeyJob(id))
		if stored == nil {
			continue
		}
		g := v.StoredGraph(job.GraphOf(stored))
		f(id, g)
		if isParent := g.Parental() || len(g.FunctionSteps()) > 0; more || !isParent {
			continue
		}
		links := record.KeyData(id, record.PartChild)
		v.Disk.Scan(links, record.PrefixEnd(links), func(_, link []byte) bool {
			more = len(queue) >= limit
			if !more {
				queue = append(queue, record.JobID(link))
			}
			return !more
		})
	}
	return n, more, nil
}
