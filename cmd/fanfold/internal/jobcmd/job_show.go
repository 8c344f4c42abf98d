package jobcmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func jobShowCmd(a *cli.App) *cobra.Command {
	var entries uint
	cmd := onJob(a, "show ID", "Show a job, its input and its steps",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetJob,
				&apiv1.GetJobRequest{Id: id, Namespace: namespace})
			if err != nil {
				return err
			}
			job := answer.GetJob()
			reports := mapReduceReports(cmd.Context(), a, client, job)
			journals, err := journalsOf(cmd.Context(), client, job, entries)
			if err != nil {
				return err
			}
			members := map[string]any{}
			input := readJobInput(cmd.Context(), a, client, job)
			if input != nil {
				members["input"] = input
			}
			if runInput := readRunInput(cmd.Context(), client, job); runInput != nil {
				members["runInput"] = runInput
				input = runInput
			}
			if len(reports) > 0 {
				members["mapreduce"] = reports
			}
			exported := exportNotices(cmd.Context(), a, client, job)
			if len(exported.Noticed) > 0 {
				members["export"] = exported
			}
			if len(journals) > 0 {
				members["journals"] = journals
			}
			return a.Printer().MessageWith(job, members, func(rows *output.Rows) {
				jobStatusTable(rows, job, input)
				for _, journal := range journals {
					journalRows(rows, journal.Message.(*apiv1.ListJournalResponse))
				}
				running := runningSplits(cmd.Context(), a, client, job)
				for _, report := range reports {
					mapReduceRows(rows, report)
					runningSplitRows(rows, running[report.Name])
				}
				if len(exported.Noticed) > 0 {
					rows.Add()
					noticeRows(rows, exported)
				}
			})
		})
	cmd.Flags().UintVar(&entries, "entries", shownEntries, "how many of the last entries in a durable function's journal to show")
	cmd.Example = cli.Examples("fanfold job show 01M84AC5")
	cmd.Annotations = cli.DashboardControl("page job")
	return cmd
}

// jobStatusTable adds the rows of a job and its steps. input is nil if it is unknown.
func jobStatusTable(rows *output.Rows, job *apiv1.JobStatus, input []byte) {
	rows.Add("job", job.GetId())
	rows.Add("workflow", job.GetWorkflow())
	if key := job.GetKey(); key != "" {
		rows.Add("key", key)
	}
	rows.Add("state", statusview.JobState(job))
	if text := activityText(job.GetActivity()); text != "" {
		rows.Add("activity", text)
	}
	rows.Add("created", time.UnixMilli(job.GetCreatedMs()).UTC().Format(time.RFC3339))
	if job.GetStartsMs() != 0 {
		rows.Add("starts", time.UnixMilli(job.GetStartsMs()).UTC().Format(time.RFC3339))
	}
	rows.Add("duration", jobDuration(job))
	if n := job.GetRuns(); n > 0 {
		rows.Add("runs", fmt.Sprintf("continued as new %d times, last at %s", n,
			time.UnixMilli(job.GetRunSinceMs()).UTC().Format(time.RFC3339)))
	}
	if u := job.GetUnique(); u.GetWaiting() > 0 && u.GetHolds() {
		rows.Add("unique key", fmt.Sprintf("held; jobs queued for it: %d", u.GetWaiting()))
	}
	if n := job.GetBufferedSignals(); n > 0 {
		names := strings.Join(job.GetBufferedSignalNames(), ", ")
		rows.Add("signals", fmt.Sprintf("%d buffered, not consumed: %s", n, names))
	}
	if next := job.GetNextJob(); next != "" {
		rows.Add("next job", next+" (inherited the remaining signals)")
	}
	pauseRows(rows, job.GetPause())
	if v := job.GetVersion(); v != "" {
		rows.Add("version", v+" (pinned)")
	}
	if of := job.GetPartOf(); of != "" {
		rows.Add("parent", parentText(job))
	}
	if of := job.GetForkOf(); of != "" {
		rows.Add("forked from", stepOf(of, job.GetForkStep()))
	}
	for _, fork := range job.GetForks() {
		rows.Add("fork", "job "+fork)
	}
	if by := job.GetReplacedBy(); by != "" {
		rows.Add("replaced by", "job "+by+" (this job cannot be retried)")
	}
	for _, name := range slices.Sorted(maps.Keys(job.GetAttributes())) {
		rows.Add("attribute", name+"="+job.GetAttributes()[name])
	}
	for _, name := range slices.Sorted(maps.Keys(job.GetHeaders())) {
		rows.Add("header", name+"="+job.GetHeaders()[name])
	}
	if input != nil {
		rows.Add("input", inputText(input))
	}
	if job.GetError() != nil {
		rows.Add("error", taskError(job.GetError()))
	}
	if job.GetState() == "CANCELED" {
		rows.Add("reason", output.Dash(job.GetCancelReason()))
	}
	if u := job.GetUndo(); u != nil {
		text := compensationText(job.GetNamespace(), u)
		if u.GetState() == "UNDONE" && len(job.GetNotCompensated()) > 0 {
			text += ", but INCOMPLETE"
		}
		rows.Add("compensation", text)
	}
	uncompensatedRows(rows, job)
	for _, warning := range job.GetWarnings() {
		rows.Add("warning", warning)
	}
	if of := job.GetUndoOf(); of != "" {
		rows.Add("compensates", "job "+of)
	}
	rows.Add()
	rows.Add("STEP", "TASK", "STATE", "DONE", "RUNNING", "RETRY", "DEAD", "AFTER", "NOTE")
	for _, step := range job.GetSteps() {
		rows.Add(step.GetName(), stepTask(step), step.GetState(),
			fmt.Sprintf("%d/%d", step.GetSucceeded(), step.GetTotal()),
			step.GetStarted(), step.GetRetrying(), step.GetDead(),
			output.Dash(strings.Join(step.GetAfter(), ", ")), stepNote(step))
	}
}

// stepOf names a job, or a step of it.
func stepOf(job, step string) string {
	if step == "" {
		return "job " + job
	}
	return "step " + step + " of job " + job
}

// parentText names the parent job and step of a child job, and its item if the step is a map.
func parentText(job *apiv1.JobStatus) string {
	of := stepOf(job.GetPartOf(), job.GetPartStep())
	if n := job.GetPartItem(); n > 0 {
		of = fmt.Sprintf("item %d in %s", n-1, of)
	}
	return of
}

// stepTask returns a step's task, or the signal that it waits for.
func stepTask(step *apiv1.StepStatus) string {
	if step.GetKind() == "signal" {
		return "signal " + step.GetTask()
	}
	if step.GetFunction() {
		return "function " + step.GetTask()
	}
	return step.GetTask()
}

// compensationText describes the compensation of a failed job.
func compensationText(namespace string, u *apiv1.UndoStatus) string {
	switch {
	case u.GetId() == "":
		return u.GetState() + ": " + u.GetReason()
	case u.GetState() == "STUCK":
		return fmt.Sprintf("STUCK: %s; to resume it, run `%s`",
			u.GetReason(), wording.Command(namespace, "job", "retry", u.GetId()))
	case u.GetKeepsEarlierRuns():
		return u.GetState() + " by job " + u.GetId() + ", except in runs that had continued as new"
	case u.GetFinallyOnly():
		return u.GetState() + " by job " + u.GetId() + ", which has only finally steps"
	}
	return u.GetState() + " by job " + u.GetId()
}

// shownUncompensated limits the uncompensated tasks in a table. JSON has all that the node lists.
const shownUncompensated = 20

// uncompensatedRows adds a row for each task that may have had an effect and was not compensated.
func uncompensatedRows(rows *output.Rows, job *apiv1.JobStatus) {
	const label = "not compensated"
	all := job.GetNotCompensated()
	for _, task := range all[:min(len(all), shownUncompensated)] {
		text := "step " + task.GetStep()
		if task.GetJob() != job.GetId() {
			text = stepOf(task.GetJob(), task.GetStep())
		}
		if key := task.GetKey(); key != "" {
			text += " (key " + key + ")"
		}
		rows.Add(label, text+": "+task.GetReason())
	}
	if hidden := len(all) - shownUncompensated; hidden > 0 {
		rows.Add(label, fmt.Sprintf("%d more, which -o json lists", hidden))
	}
	if slices.ContainsFunc(all, (*apiv1.UncompensatedTask).GetMore) {
		rows.Add(label, "the list is cut: see `fanfold job attempts` and the child jobs for others")
	}
}

// stepNote returns the details of a step that have no column: attempt, worker, progress, due time,
// crashes and error.
func stepNote(step *apiv1.StepStatus) string {
	var notes []string
	if n := attemptsStarted(step.GetAttempts(), step.GetState()); n > 1 {
		notes = append(notes, fmt.Sprintf("attempt %d", n))
	}
	if step.GetWorker() != "" {
		notes = append(notes, "on "+step.GetWorker())
	}
	// A function's progress may only name its step, which the journal shows.
	if p := step.GetProgress(); p != nil && (p.GetStep() == nil || p.GetDone()+p.GetTotal() > 0 || p.GetNote() != "") {
		notes = append(notes, progressText(p))
	}
	if step.GetDueMs() != 0 {
		what := "due in "
		if step.GetState() == "WAITING" && !step.GetFunction() {
			what = "times out in "
		}
		notes = append(notes, what+output.Duration(time.Until(time.UnixMilli(step.GetDueMs()))))
	}
	if step.GetCrashes() > 0 {
		notes = append(notes, fmt.Sprintf("worker crashed %d times", step.GetCrashes()))
	}
	if step.GetError() != nil && step.GetState() != "SUCCESS" {
		notes = append(notes, step.GetError().GetMessage())
	}
	return strings.Join(notes, "; ")
}

// pauseRows adds the rows about a job's pause and breakpoints.
func pauseRows(rows *output.Rows, p *apiv1.PauseStatus) {
	if p.GetSinceMs() != 0 {
		text := "since " + time.UnixMilli(p.GetSinceMs()).UTC().Format(time.RFC3339)
		if p.GetAt() != "" {
			text += ", before step " + p.GetAt()
		}
		if p.GetReason() != "" {
			text += ": " + p.GetReason()
		}
		rows.Add("paused", text)
	}
	if len(p.GetBefore()) > 0 {
		rows.Add("pauses before", strings.Join(p.GetBefore(), ", "))
	}
}
