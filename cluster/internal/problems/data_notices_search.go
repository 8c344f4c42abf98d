package problems

import (
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/datanotices"
	"github.com/fanfold/fanfold/fsm"
)

// maxNoticedRuns limits the runs of a schedule that a search keeps.
const maxNoticedRuns = 1000

// NoticedRuns has the runs with notices, and those too large to tell, by namespace and schedule.
type NoticedRuns map[string]map[string][]noticedRun

// SearchNotices examines the runs that a request cannot: those that their schedules have forgotten,
// as after a backfill, and the large ones. The state has no index of them, so it passes over all
// jobs, and must be paced.
func SearchNotices(v *fsm.View) (NoticedRuns, error) {
	namespaces, err := v.Namespaces()
	if err != nil {
		return nil, err
	}
	all := NoticedRuns{}
	for _, n := range namespaces {
		f := Facts{Namespace: n.Name}
		if err := f.readSchedules(v); err != nil {
			return nil, err
		}
		if all[n.Name], err = f.searchRuns(v, f.readRecent(v).search); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (f *Facts) searchRuns(v *fsm.View, schedules map[string]bool) (map[string][]noticedRun, error) {
	noticed := map[string][]noticedRun{}
	err := f.eachRun(v, schedules, func(j *fsm.JobView) {
		if len(noticed[j.Schedule]) == maxNoticedRuns {
			return
		}
		reader := datanotices.Reader{View: v, Thorough: true}
		run := newNoticedRun(fsm.TickView{TickMS: j.TickMS, AtMS: j.CreatedMS, Job: j.ID}, reader.Family(j.ID))
		if run.notices > 0 || run.incomplete {
			noticed[j.Schedule] = append(noticed[j.Schedule], run)
		}
	})
	if err != nil || len(noticed) == 0 {
		return nil, err
	}
	// A second pass needs no memory for the runs without notices.
	return noticed, f.eachRun(v, schedules, func(j *fsm.JobView) {
		noticed[j.Schedule] = slices.DeleteFunc(noticed[j.Schedule], func(run noticedRun) bool {
			return j.State == fsm.JobSuccess && j.TickMS == run.TickMS && j.CreatedMS > run.AtMS
		})
	})
}

// eachRun visits the retained jobs that some schedules have created for their current workflows.
func (f *Facts) eachRun(v *fsm.View, schedules map[string]bool, visit func(*fsm.JobView)) error {
	scan := fsm.JobScan{Filter: fsm.JobFilter{Namespace: f.Namespace}}
	workflows := map[string]bool{}
	for _, s := range f.Schedules {
		if schedules[s.Set.GetName()] {
			workflows[s.Workflow] = true
			scan.Filter.Workflow = s.Workflow // this saves decoding the other jobs
		}
	}
	if len(workflows) == 0 {
		return nil
	} else if len(workflows) > 1 {
		scan.Filter.Workflow = ""
	}
	_, err := v.Summarizer().Scan(scan, func(c fsm.Candidate) bool {
		if !workflows[c.Workflow()] {
			return true
		}
		if j, err := v.Job(c.ID); err == nil && schedules[j.Schedule] && j.PartOf.IsZero() {
			visit(j)
		}
		return true
	})
	return err
}
