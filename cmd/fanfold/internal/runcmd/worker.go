package runcmd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/filemap"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/streaming"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func workerCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("worker", "List workers, or run one", workerListCmd(a), workerExecCmd(a), workerWatchCmd(a))
	cmd.Example = cli.Examples(
		"fanfold worker list",
		"fanfold worker exec --task thumbnail -- python3 thumbnail.py",
	)
	return cmd
}

func workerListCmd(a *cli.App) *cobra.Command {
	var namespace string
	var lost bool
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List connected workers and their slots",
		Example:     cli.Examples("fanfold worker list", "fanfold worker list --lost"),
		Annotations: cli.DashboardControl("page workers"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			if lost {
				return listLostWorkers(cmd.Context(), a, client, namespace)
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListWorkers,
				&apiv1.ListWorkersRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("SESSION", "NAME", "SLOTS USED", "OPENED", "STATE", "VERSION", "TASKS")
				for _, worker := range answer.GetWorkers() {
					rows.Add(worker.GetSession(), worker.GetName(), cli.WorkerSlots(worker),
						output.Age(worker.GetOpenedMs(), time.Now()),
						cli.WorkerState(worker), output.Dash(worker.GetVersion()), workerTasks(worker))
				}
			})
		}),
	}
	cli.NamespaceFlag(cmd, &namespace)
	cmd.Flags().BoolVar(&lost, "lost", false, "list the workers that were lost in the last 24 hours, and the tasks that they held")
	return cmd
}

func workerTasks(worker *apiv1.Worker) string {
	var names []string
	for _, kind := range worker.GetKinds() {
		names = append(names, kind.GetName())
	}
	return output.Dash(strings.Join(names, ", "))
}

// workerExecCmd runs a worker whose task is an executable in any language.
func workerExecCmd(a *cli.App) *cobra.Command {
	var task, queue, name, namespace, level, version string
	var slots int
	var allow bool
	var p exectask.Program
	cmd := &cobra.Command{
		Use:   "exec (--task NAME -- COMMAND [ARGUMENT]... | --allow-commands)",
		Short: "Run a worker that executes a command for each task",
		Long: "Runs a worker that executes a command for each task with the given name, until interrupted. The\n" +
			"command reads the task's JSON input from stdin and writes its JSON result to stdout. Lines on\n" +
			"stderr go to the task's log.\n\n" +
			"Exit code 0 is success. 75 snoozes the task without counting an attempt, 65 fails it\n" +
			"permanently, and any other code is a failure that is retried. Task data never becomes part of\n" +
			"the command line.\n\n" +
			"With --allow-commands, the worker instead runs the commands that `fanfold map` and\n" +
			"`fanfold mapreduce` submit with --remote. Anyone who can submit jobs to the cluster can then run\n" +
			"any command as this worker's user.",
		Example:     cli.Examples("fanfold worker exec --task thumbnail --slots 4 -- python3 thumbnail.py"),
		Annotations: cli.NoDashboardControl("it runs a worker on the local machine"),
		Args: cli.Args(func(cmd *cobra.Command, args []string) error {
			if allow {
				return cobra.NoArgs(cmd, args)
			}
			return cobra.MinimumNArgs(1)(cmd, args)
		}),
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if allow {
				for _, other := range []string{"task", "queue", "text", "again-in"} {
					if cmd.Flags().Changed(other) {
						return exit.Usagef("--%s cannot be used with --allow-commands", other)
					}
				}
				queue, task = filemap.CommandQueue, filemap.CommandTask
				if !cmd.Flags().Changed("slots") {
					slots = runtime.NumCPU()
				}
			} else if err := cli.Required(cmd, "task"); err != nil {
				return err
			}
			for flag, given := range map[string]string{"task": task, "queue": queue} {
				if !dag.ValidName(given) {
					return exit.Usagef("invalid --%s %q: a name is 1 to 255 characters from A-Z a-z 0-9 . _ / -",
						flag, given)
				}
			}
			if !allow {
				path, err := exec.LookPath(args[0])
				if err != nil {
					return exit.With(exit.Usage, "give the command's full path, or add it to PATH", err)
				}
				p.Path, p.Args = path, args[1:]
			}
			logger, err := cli.NewLogger(a.Err, level)
			if err != nil {
				return err
			}
			config, err := configForCommands(a)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("token") { // a flag overrides the environment
				config.WorkerToken = ""
			}
			p.Address, p.Certificates = a.Address, config.Certificates
			if config.Token == "" && config.WorkerToken != "" { // without a token, commands would not select TLS
				p.Address = strings.Join(apiclient.ForToken(config.Addresses), ",")
			}
			config.Namespace, config.Logger = namespace, logger
			client, err := sdk.NewClient(config)
			if err != nil {
				return err
			}
			defer client.Close()
			worker := sdk.NewWorker(client,
				sdk.WorkerConfig{Name: name, Queues: map[string]int{queue: slots}, Version: version, Logger: logger})
			if allow {
				mapReduce, wait := streaming.Commands(queue)
				defer wait()
				worker.Register(append(mapReduce, filemap.Commands())...)
			} else {
				// serve this queue without declaring it as the task's default
				worker.Register(sdk.NewTask(task, p.Run).With(sdk.Queue(queue)))
			}
			err = worker.Run(exectask.WatchShutdown(cmd.Context()))
			p.Wait()
			return workerError(err)
		},
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false) // flags after the command belong to the command
	flags.Var(oneTask{&task}, "task", "name of the task to run")
	flags.BoolVar(&allow, "allow-commands", false, "run commands submitted with --remote, one per CPU at a time")
	flags.StringVar(&queue, "queue", "default", "queue to take tasks from")
	userinput.CountVar(flags, &slots, "slots", 1, "omit the flag for the default", "number of commands to run concurrently")
	flags.BoolVar(&p.Text, "text", false, "treat stdout as text: the result is a JSON string, without the trailing newline")
	userinput.PositiveDurationVar(flags, &p.AgainIn, "again-in", 30*time.Second, "omit the flag for the default of 30s",
		"how long to snooze a task after exit code 75")
	flags.StringVar(&name, "name", "", "worker name (default: host name and process ID)")
	flags.StringVar(&version, "version", "", "worker version, for jobs that are pinned to one")
	cli.NamespaceFlag(cmd, &namespace)
	flags.StringVar(&level, "log", "info", "log level: debug, info, warn or error")
	return cmd
}

// workerError adds exit codes to the worker errors that the user must fix.
func workerError(err error) error {
	switch {
	case errors.Is(err, sdk.ErrInvalid):
		return exit.With(exit.Usage, "", err)
	case errors.Is(err, sdk.ErrDenied):
		return exit.With(exit.Denied, "", err)
	}
	return err
}

// oneTask is the flag --task. If the last one won, the jobs of the others would never run.
type oneTask struct{ name *string }

func (t oneTask) String() string { return *t.name }

func (oneTask) Type() string { return "string" }

func (t oneTask) Set(name string) error {
	if *t.name != "" && *t.name != name {
		return fmt.Errorf("a worker runs one task: start another worker for %s", *t.name)
	}
	*t.name = name
	return nil
}

// configForCommands returns the client configuration of a process that runs its user's commands.
// They inherit the environment, and must act with the application's token only.
func configForCommands(a *cli.App) (sdk.ClientConfig, error) {
	config, err := a.ClientConfig()
	if err != nil {
		return config, err
	}
	return config, os.Unsetenv(cli.WorkerTokenVariable)
}
