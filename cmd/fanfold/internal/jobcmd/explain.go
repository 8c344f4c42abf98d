package jobcmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func explainCmd(a *cli.App) *cobra.Command {
	var step string
	var shard userinput.ShardFlag
	cmd := onJob(a, "explain ID", "Explain why a job or task has not finished",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			request := &apiv1.ExplainTaskRequest{Id: id, Namespace: namespace, Step: step}
			request.Shard = shard.Shard
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ExplainTask, request)
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { explainTable(rows, answer) })
		})
	cmd.Long = `Says what a job or task is waiting for. If that is a child job, a compensation, the holder of a
key or an earlier step, the answer follows it, and the last rows have the cause.`
	cmd.Example = cli.Examples(
		"fanfold explain 01M84AC5",
		"fanfold explain 01M84AC5 --step resize --shard 17",
	)
	cmd.Flags().StringVar(&step, "step", "", "step to explain (default: the most relevant step)")
	shard.Register(cmd, "task of --step to explain")
	return cmd
}

func explainTable(rows *output.Rows, answer *apiv1.ExplainTaskResponse) {
	name := statusview.TaskName(answer.GetStep(), answer.GetShard())
	rows.Add("job", answer.GetId(), answer.GetJobState())
	rows.Add("task", name, answer.GetState())
	if answer.GetStale() {
		rows.Add("", "", "possibly stale: the cluster has no leader")
	}
	rows.Add()
	rows.Add("REASON", "UNTIL", "DETAILS")
	now := time.Now()
	if answer.GetStale() {
		now = time.UnixMilli(answer.GetNowMs())
	}
	for _, r := range answer.GetReasons() {
		rows.Add(r.GetCode(), output.Until(r.GetUntilMs(), now), reasonText(r, now))
	}
	if len(answer.GetChain()) == 0 {
		return
	}
	rows.Add()
	rows.Add("WAITS FOR", "JOB", "REASON", "UNTIL", "DETAILS")
	for _, b := range answer.GetChain() {
		name, id := statusview.BlockerName(answer, b), b.GetId()
		for _, r := range statusview.ChainReasons(answer, b) {
			rows.Add(name, id, r.GetCode(), output.Until(r.GetUntilMs(), now), reasonText(r, now))
			name, id = "", ""
		}
	}
}

// reasonText returns the text of a reason, with the details that have no column.
func reasonText(r *apiv1.Reason, now time.Time) string {
	text := r.GetText()
	// Every task spends a moment in its queue, so a short wait there is not worth a mention.
	queued := r.GetQueue() != "" && r.GetCode() != "RUNNING"
	if age := now.Sub(time.UnixMilli(r.GetSinceMs())); r.GetSinceMs() > 0 && (!queued || age >= 10*time.Second) {
		text += " (since " + output.Duration(age) + " ago)"
	}
	if p := r.GetProgress(); p.GetDone()+p.GetTotal() > 0 || p.GetNote() != "" {
		text += ", at " + progressText(p)
	}
	if r.GetCode() == "LIMIT_FULL" && r.GetPosition() > 0 {
		text += fmt.Sprintf("; position %d in the queue", r.GetPosition())
	}
	return text
}

// progressText formats the progress that a worker has reported for an attempt.
func progressText(p *apiv1.Progress) string {
	text := fmt.Sprint(p.GetDone())
	if p.GetTotal() > 0 {
		text += fmt.Sprintf("/%d", p.GetTotal())
	}
	if p.GetNote() != "" {
		text += " " + p.GetNote()
	}
	return text
}
