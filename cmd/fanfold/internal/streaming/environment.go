package streaming

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// copySlowHeader marks a job with --copy-slow.
const copySlowHeader = "mapreduce-copy-slow"

// attemptNumber ends the ID of an attempt. Scripts use that ID to keep the side files of concurrent
// attempts apart, but a speculative attempt has the number of the one that it copies.
func attemptNumber(ctx context.Context) any {
	if sdk.Headers(ctx)[copySlowHeader] != "" {
		return sdk.Fence(ctx)
	}
	return sdk.Info(ctx).Attempt - 1
}

// environment returns the variables that describe a process, including those that scripts for
// Hadoop Streaming read, under their present and their older names.
func environment(ctx context.Context, s *Spec, role string) (env []string) {
	set := func(value any, names ...string) {
		for _, name := range names {
			env = append(env, fmt.Sprint(name, "=", value))
		}
	}
	info, process := sdk.Info(ctx), data.ProcessOf(ctx)
	key, kind := sdk.Key(ctx), "m"
	switch role {
	case "mapper": // a task may run several
		key = fmt.Sprint(key, "/", process.Number)
	case "reducer":
		kind = "r"
	}
	task := fmt.Sprintf("%s_0001_%s_%06d", info.Job, kind, process.Number)
	set(key, "FANFOLD_KEY")
	set(process.Number, "mapreduce_task_partition", "mapred_task_partition")
	set(kind == "m", "mapreduce_task_ismap", "mapred_task_is_map")
	set("job_"+info.Job+"_0001", "mapreduce_job_id", "mapred_job_id")
	set("task_"+task, "mapreduce_task_id", "mapred_tip_id")
	set(fmt.Sprint("attempt_", task, "_", attemptNumber(ctx)), "mapreduce_task_attempt_id", "mapred_task_id")
	set(max(1, s.Partitions), "mapreduce_job_reduces", "mapred_reduce_tasks")
	if file := data.InputFile(ctx); file.Path != "" {
		set(file.Path, "mapreduce_map_input_file", "map_input_file")
		set(process.Start, "mapreduce_map_input_start", "map_input_start")
		set(process.Length, "mapreduce_map_input_length", "map_input_length")
	}
	return env
}
