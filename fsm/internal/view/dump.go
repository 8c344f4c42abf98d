package view

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
)

// RefText formats a task reference. It writes "group" for the shard that stands for a whole map or
// fold.
func RefText(r record.TaskRef) string {
	if r.Shard == meta.GroupShard {
		return fmt.Sprintf("%s/%d/group", r.Job, r.Step)
	}
	return r.String()
}

// DumpJob writes a job, its steps and its tasks as text, for tests.
func (v View) DumpJob(b *strings.Builder, j *job.Job) {
	g := v.StoredGraph(j.Graph)
	fmt.Fprintf(b, "job %s %s %s left %d\n", j.ID, g.Name, j.State, j.Left)
	if j.Logged {
		l := tasklog.DecodeJobLog(v.Disk.MustGet(record.KeyJobLog(j.ID)))
		fmt.Fprintf(b, "  log from %d to %d: %d bytes, %d lines dropped\n", l.First, l.Next, l.Bytes, l.Dropped)
	}
	for i := range j.Steps {
		s := &j.Steps[i]
		fmt.Fprintf(b, "  step %s %s waiting %d", g.Step(dag.StepID(i)).Name, s.State, s.Waiting)
		dumpTask(b, &s.Task)
		if raw := v.Disk.Get(record.KeyGroup(j.ID, uint32(i))); raw != nil {
			gr := job.DecodeGroup(raw)
			fmt.Fprintf(b, "    group next %d of %d total %d ok %d dead %d live %d queued %v\n",
				gr.Next, gr.Limit, gr.Total, gr.Ok, gr.Dead, gr.Live, gr.Queued)
		}
		prefix := record.BigEndian.AppendUint32(record.KeyData(j.ID, record.PartTask), uint32(i))
		v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, val []byte) bool {
			tk := job.DecodeTask(bytes.Clone(val))
			fmt.Fprintf(b, "    task %d %s", record.ParseTaskPart(k).Shard, tk.State)
			dumpTask(b, tk)
			return true
		})
	}
}

func dumpTask(b *strings.Builder, t *job.Task) {
	if t.Attempts > 0 || t.Crashes > 0 {
		fmt.Fprintf(b, " attempts %d crashes %d", t.Attempts, t.Crashes)
	}
	if t.State == record.TaskStarted {
		fmt.Fprintf(b, " session %d fence %s", t.Session, t.Fence)
	}
	if t.Saves > 0 {
		fmt.Fprintf(b, " saved %d slots %d bytes", t.Saves, t.SavedBytes)
	}
	if t.Due != 0 {
		fmt.Fprintf(b, " due %d", t.Due)
	}
	b.WriteByte('\n')
}
