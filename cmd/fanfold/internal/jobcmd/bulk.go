package jobcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxBulkRate is the highest number that --rate accepts.
const maxBulkRate = 100_000

// bulkAction is a subcommand of `fanfold bulk` that changes jobs.
type bulkAction struct {
	name      string
	short     string
	appliesTo string
	done      string // completes "3 jobs were"
	example   string
	forces    string // what --force permits; "" if it has no such flag
	finished  bool   // it applies to jobs that have finished
}

func (b bulkAction) apiName() string { return strings.ToUpper(strings.ReplaceAll(b.name, "-", "_")) }

func bulkActionNamed(name string) bulkAction {
	return bulkActions[slices.IndexFunc(bulkActions, func(b bulkAction) bool { return b.name == name })]
}

var bulkActions = []bulkAction{
	{
		name: "cancel", short: "Cancel all matching jobs", done: "canceled",
		forces:    "also cancel a child job whose parent may then fail and compensate other jobs",
		appliesTo: "unfinished jobs", example: "--where customer=42",
	},
	{
		name: "retry-now", short: "End the backoff of all matching jobs", done: "queued again",
		appliesTo: "jobs with a task in backoff, or with --state THROTTLED to reported rate limits",
		example:   "--task send-mail",
	},
	{
		name: "retry", short: "Retry all matching jobs that have failed", done: "retried",
		finished: true,
		appliesTo: "failed jobs, or with --state CANCELED to canceled ones, but not to replaced jobs, or to " +
			"child jobs whose parent has continued without them",
		example: "--error 'status 401'",
	},
	{
		name: "rewind", short: "Run all matching durable functions again from a journal entry", done: "rewound",
		appliesTo: "durable functions that have failed, are held or retry a failed step",
		example:   "--workflow order --from ship", finished: true,
	},
	{
		name: "start", short: "Start all matching delayed jobs now", done: "started",
		appliesTo: "jobs that wait for their start time", example: "--workflow reminder",
	},
	{
		name: "pause", short: "Pause all matching jobs and their child jobs", done: "paused",
		appliesTo: "unfinished jobs that are not paused", example: "--workflow order",
	},
	{
		name: "resume", short: "Resume all matching jobs and their child jobs", done: "resumed",
		forces:    "also resume jobs that have paused at a breakpoint",
		appliesTo: "paused jobs, whoever has paused them", example: "--workflow order",
	},
	{
		name: "delete", short: "Permanently delete all matching jobs that have finished", done: "deleted",
		appliesTo: "finished jobs", example: "--where customer=42", finished: true,
		forces: "also delete jobs whose stuck compensation is then abandoned",
	},
}

func bulkCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("bulk", "Cancel, retry, pause or delete all jobs that match a filter")
	for _, action := range bulkActions {
		cmd.AddCommand(bulkActionCmd(a, action))
	}
	cmd.AddCommand(bulkListCmd(a), bulkStopCmd(a))
	cmd.Example = cli.Examples(
		"fanfold bulk cancel --where customer=42",
		"fanfold bulk retry --error 'status 401' --rate 100/s",
	)
	return cmd
}

// bulkRun is one invocation of a bulkAction.
type bulkRun struct {
	bulkAction
	app            *cli.App
	client         *apiclient.Client
	filter         filterFlags
	request        apiv1.StartBulkRequest
	rate           string
	dryRun, detach bool
}

func bulkActionCmd(a *cli.App, action bulkAction) *cobra.Command {
	r := &bulkRun{bulkAction: action, app: a}
	op := &apiv1.BulkOperation{Action: action.apiName(), Filter: &r.filter.request}
	r.request.Operation = op
	cmd := &cobra.Command{
		Use:   action.name + " (FILTER | --all)",
		Short: action.short,
		Long: "Applies to " + action.appliesTo + ".\n" +
			"The filter flags are those of `fanfold job list`, but --queue and --task match only the step that\n" +
			"can run, runs, backs off or has failed the job. Jobs that are submitted later are not affected.\n" +
			"A job that is rejected is skipped and listed, and the command then exits with code 6.\n" +
			"The command prints the operation's ID and waits for it. The operation runs in the cluster, and\n" +
			"continues if the command is interrupted; `fanfold bulk stop` ends it.",
		Example: cli.Examples("fanfold bulk " + action.name + " " + action.example),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := r.parse(cmd); err != nil {
				return err
			}
			if r.client, err = a.Client(); err != nil {
				return err
			}
			return r.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	cli.NamespaceFlag(cmd, &r.request.Namespace)
	r.filter.add(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "string" && f.Name != "namespace" {
			f.Value = singleValue{f.Value}
		}
	})
	flags.BoolVar(&op.All, "all", false, "select all jobs in the namespace")
	cli.DryRunFlag(cmd, &r.dryRun, "changed")
	flags.BoolVar(&r.detach, "detach", false, "do not wait for the operation to finish")
	flags.StringVar(&r.rate, "rate", "5000/s", "maximum rate, in jobs per second, minute or hour: 100/s, 10/m, 5/h")
	flags.StringVar(&r.request.Reason, "reason", "", "reason to record on the operation")
	if action.forces != "" {
		flags.BoolVar(&op.Force, "force", false, action.forces)
	}
	switch action.name {
	case "delete":
		flags.BoolVar(&op.Descendants, "descendants", false,
			"include child jobs at any depth, except detached ones and compensations")
	case "retry":
		flags.BoolVar(&op.TopLevel, "top-level", false, "for a child job, retry its top-level job instead, once")
		op.Answers = new(apiv1.Answers)
		answerFlags(cmd, op.Answers, true)
	case "rewind":
		rewindFlags(cmd, &op.From, &op.Resend)
		op.Answers = new(apiv1.Answers)
		answerFlags(cmd, op.Answers, true)
	}
	return cmd
}

// singleValue is a flag that rejects a second value, which would silently replace the first.
type singleValue struct{ pflag.Value }

func (v singleValue) Set(text string) error {
	if old := v.String(); old != "" && old != text {
		return errors.New("it takes one value: run the command once for each")
	}
	return v.Value.Set(text)
}

func (r *bulkRun) parse(cmd *cobra.Command) (err error) {
	// An unset shell variable must not drop a condition, or change the namespace.
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Value.String() == "" && f.Name != "reason" && cmd.LocalFlags().Lookup(f.Name) != nil {
			err = exit.Usagef("--%s is empty: give a value, or omit the flag", f.Name)
		}
	})
	if err != nil {
		return err
	}
	if err := r.filter.parse(); err != nil {
		return err
	}
	switch op := r.request.Operation; {
	case cmd.Flags().Changed("delayed") && !op.Filter.Scheduled:
		return exit.Usagef("--delayed=false does not exclude delayed jobs: select the others with --state")
	case cmd.Flags().Changed("waiting") && !op.Filter.Waiting:
		return exit.Usagef("--waiting=false does not exclude waiting jobs: select the others with --state")
	case r.filter.until != "" && op.Filter.Time.UntilMs == 0:
		return exit.Usagef("--until must be after the start of 1970")
	case op.All != (proto.Size(op.Filter) == 0):
		return exit.Usagef("%s takes either filter flags, or --all for every job of the namespace", cmd.CommandPath())
	case len(op.Filter.Where) < len(r.filter.where):
		return exit.Usagef("--where names an attribute twice: run the command once for each value")
	case r.name == "rewind" && op.From == "":
		return cli.Required(cmd, "from")
	}
	r.request.Jobs, r.request.PeriodMs, err = parseBulkRate(r.rate)
	return err
}

// parseBulkRate parses a rate such as 100/s, 10/m or 5/h.
func parseBulkRate(text string) (jobs uint32, periodMS int64, err error) {
	n, unit, _ := strings.Cut(text, "/")
	count, err := strconv.ParseUint(n, 10, 32)
	period, ok := map[string]int64{"s": 1000, "m": 60_000, "h": 3_600_000}[unit]
	if err != nil || !ok || count == 0 || count > maxBulkRate {
		return 0, 0, exit.Usagef(
			"invalid --rate %q: expected 1 to %d jobs per second, minute or hour, such as 100/s, 10/m or 5/h",
			text, maxBulkRate)
	}
	return uint32(count), period, nil
}

func (r *bulkRun) run(ctx context.Context) error {
	op := r.request.Operation
	found, err := statusview.PreviewOperation(cli.PreviewCall(ctx, r.client), r.request.Namespace, op)
	if err != nil {
		return err
	}
	r.warn(ctx, found)
	if r.dryRun {
		if found.Rejected > 0 {
			r.app.Note("%d jobs would be rejected", found.Rejected)
		}
		summary := "%d jobs would be %s"
		// Whether a retry is rejected depends on other jobs, at the time when the operation reaches it.
		if r.name == "retry" && found.Changed() > 0 {
			summary = "up to " + summary
		}
		return r.app.PrintPreview(cli.PreviewOf(found), summary, found.Changed(), r.done)
	}
	r.request.Id = ulid.Make().String()
	r.request.Expected = found.Changed()
	answer, err := apiclient.Call(ctx, r.client, apiv1connect.FanfoldClient.StartBulk, &r.request)
	if err != nil {
		return err
	}
	err = r.app.Printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) })
	switch {
	case err != nil:
		return err
	case !r.detach:
		return r.follow(ctx, found)
	case found.Rejected > 0:
		return exit.With(exit.Conflict, "", fmt.Errorf("the operation has started, but skips %d jobs", found.Rejected))
	}
	return nil
}

func (r *bulkRun) warn(ctx context.Context, found *statusview.Preview) {
	if found.Skipped > 0 {
		r.app.Note("skipping %d matching jobs: %s applies to %s", found.Skipped, r.name, r.appliesTo)
	}
	r.listRejections(found)
	r.app.WarnOfEffects(found)
	r.noteFilter(found)
	switch {
	case r.name != "delete" || !found.LeavesChildren() || r.request.Operation.Descendants:
	case !r.dryRun:
		r.app.Note("to delete the child jobs afterward, select them with --workflow, or with --part-of and their parent")
	default:
		r.app.Note("add --descendants to include the child jobs that are not detached")
	}
	if r.finished && r.filter.request.Time != nil && r.filter.time == "" {
		r.compareTimes(ctx, found.Jobs)
	}
}

// listRejections names the jobs that the operation skips, each with its reason.
func (r *bulkRun) listRejections(found *statusview.Preview) {
	for _, why := range found.Rejections {
		fmt.Fprintln(r.app.Err, "rejected:", output.Plain(why))
	}
	if more := found.Rejected - uint64(len(found.Rejections)); more > 0 {
		fmt.Fprintf(r.app.Err, "rejected: %d more jobs\n", more)
	}
}

// noteFilter points out where the filter may select other jobs than were meant.
func (r *bulkRun) noteFilter(found *statusview.Preview) {
	filter := &r.filter.request
	if _, notID := ulid.ParseStrict(filter.Text); filter.Text != "" && notID != nil {
		r.app.Note("warning: %s", inexactTextHint)
	}
	hint := r.filter.noMatchHint()
	if none := found.Jobs+found.Skipped+found.Rejected == 0; none && hint != "" && hint != inexactTextHint {
		r.app.Note("note: %s applies to %s, and none matches; %s", r.name, r.appliesTo, hint)
	}
	// A time of day is local, but the dashboard and `job show` print UTC.
	if cli.IsTimeOfDay(r.filter.since) {
		r.app.Note("note: --since %s is %s", r.filter.since, output.UTC(filter.GetTime().GetSinceMs()))
	}
	if cli.IsTimeOfDay(r.filter.until) {
		r.app.Note("note: --until %s is %s", r.filter.until, output.UTC(filter.GetTime().GetUntilMs()))
	}
}

// compareTimes notes when --since and --until would select other jobs as `fanfold dead` reads them.
func (r *bulkRun) compareTimes(ctx context.Context, byCreation uint64) {
	op := proto.CloneOf(r.request.Operation)
	op.Filter.Time.Of = "FINISHED"
	other, err := statusview.PreviewOperation(cli.PreviewCall(ctx, r.client), r.request.Namespace, op)
	if err == nil && other.Jobs != byCreation {
		r.app.Note("warning: --since and --until refer to when a job was created; with --time finished, "+
			"they select %d jobs instead of %d", other.Jobs, byCreation)
	}
}
