// Package sdk is the Go client of Fanfold, a durable workflow engine and job queue. Use it to
// declare tasks and workflows, submit jobs and run workers.
//
// # Start here
//
// A first program needs ten names. Each has an example that is a complete program.
//
//   - [NewTask] declares a task: a name and a Go function.
//   - [NewWorkflow] connects tasks into a workflow.
//   - [Then] adds a step that runs a task on one value.
//   - [Each] adds a step that runs a task on every item of a list, in parallel.
//   - [Fold] adds a step that reduces a list to one value.
//   - [NewClient] connects to a cluster.
//   - [NewWorker] creates a worker, which runs the tasks that are registered with it.
//   - [Workflow.Submit] starts a job, as does [Task.Submit] for a single task.
//   - [Job.Await] waits for a job's result.
//   - [Retry] sets how a failed task is retried.
//
// # Packages
//
// Eleven packages are for applications: this one, and the following.
//
//   - [github.com/fanfold/fanfold/sdk/embedded] runs a node inside the application.
//   - [github.com/fanfold/fanfold/sdk/durable] runs workflows that are ordinary Go functions.
//   - [github.com/fanfold/fanfold/sdk/durablevet] checks that those functions are deterministic.
//   - [github.com/fanfold/fanfold/sdk/sdktest] tests tasks and workflows without a server.
//   - [github.com/fanfold/fanfold/sdk/outbox] enqueues jobs in a PostgreSQL transaction, and
//     commits a task's database change once.
//   - [github.com/fanfold/fanfold/sdk/data] runs map-reduce jobs over files.
//   - [github.com/fanfold/fanfold/sdk/data/parquet] adds Parquet input and output to them.
//   - [github.com/fanfold/fanfold/sdk/data/s3] adds object storage to them.
//   - [github.com/fanfold/fanfold/sdk/otel] adds OpenTelemetry tracing.
//   - [github.com/fanfold/fanfold/sdk/webhook] signs and verifies webhooks.
//
// Packages dag (workflow graphs) and sdk/api/v1 (the API's messages, with its stubs in
// apiv1connect) are supported too. The module's other packages are server internals, SDK plumbing,
// test tooling or examples, as their first sentence says.
//
// # Overview
//
// A task is a named Go function. A workflow is a typed graph (DAG) of tasks that is built once and
// stored with each job. A graph is not replayed and has no determinism rules, and connecting steps
// of different types is a compile error. A job is one run of a task or workflow. The cluster stores
// jobs and results on a majority of its nodes, so an acknowledged job survives the failure of any
// worker and of a minority of nodes.
//
//	var (
//		Plan  = sdk.NewTask("wc.plan", plan)   // func(context.Context, string) ([]Split, error)
//		Count = sdk.NewTask("wc.count", count, // func(context.Context, Split) (Counts, error)
//			sdk.Timeout(time.Minute), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 5}))
//		Merge = sdk.NewTask("wc.merge", merge) // func(context.Context, []Counts) (Counts, error)
//	)
//
//	var WordCount = sdk.NewWorkflow("wordcount", func(dir sdk.Ref[string]) sdk.Ref[Counts] {
//		splits := sdk.Then(dir, Plan)
//		counts := sdk.Each(splits, Count, sdk.MaxParallel(64))
//		return sdk.Fold(counts, Merge, sdk.FanIn(16))
//	})
//
//	func main() {
//		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
//		defer stop()
//		client, err := sdk.NewClient(sdk.FromEnv()) // FANFOLD_ADDR, or 127.0.0.1:7400
//		if err != nil {
//			log.Fatal(err)
//		}
//		worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 16}})
//		worker.Register(WordCount)
//		go func() {
//			if err := worker.Run(ctx); err != nil {
//				log.Fatal(err)
//			}
//		}()
//		job, err := WordCount.Submit(ctx, client, "/books", sdk.JobKey("count/books"))
//		if err != nil {
//			log.Fatal(err)
//		}
//		counts, err := job.Await(ctx)
//		fmt.Println(counts, err)
//	}
//
// # Guarantees
//
// A handler runs at least once, and exactly one of its results is accepted. A worker can die after
// a side effect and before reporting it, and the handler then runs again. Pass [Key] to external
// systems as an idempotency key, or [Fence] as a fencing token. If a worker stalls for longer than
// its lease, its context is canceled with [ErrLeaseLost] and its result is rejected.
//
// Inputs and results are JSON, up to 64 MiB each. Values over 256 KiB are transferred in chunks
// automatically.
//
// # Clients and workers
//
//   - Connecting: [NewClient], [FromEnv], [ClientConfig].
//   - Workers, concurrency and graceful shutdown: [NewWorker], [WorkerConfig], [Worker.Run].
//   - Middleware and metrics: [Interceptor], [SubmitInterceptor], [Header], [Worker.Metrics].
//   - Authentication, RBAC and payload encryption: [Client.CreateToken], [NewAESGCM], [NewDecoder].
//   - Versioning: [OnVersion], [Client.Bind], [Client.Roll].
//
// # Tasks
//
//   - Declaring: [NewTask], [Declare], [Task.Bind].
//   - Retries and backoff: [Retry], [Permanent], [NoEffect], [RetryAfter], [Snooze], [Discard].
//   - Timeouts and heartbeats: [Timeout], [HeartbeatTimeout], [JobTimeout], [StartBy].
//   - Inside a handler: [Info], [Key], [Fence], [Progress], [Log].
//   - Checkpoints: [Save]. For several steps with side effects, use package durable.
//   - Streaming output to readers: [NewStream], [Stream.Append], [Stream.Follow],
//     [Stream.Handler].
//   - Never running twice: [AtMostOnce].
//
// # Submitting jobs
//
//   - Enqueuing and results: [Task.Submit], [Workflow.Submit], [SubmitBatch], [Job.Await].
//   - Delayed and cron jobs: [RunIn], [StartAt], [Workflow.Schedule].
//   - Idempotency and unique jobs: [JobKey], [Unique], [Throttle], [KeepLatest], [Debounce].
//   - Batches with callbacks: [Client.NewBatch].
//   - Queues, priorities and fairness: [Queue], [Priority], [Partition], [Client.SetQueue].
//   - Rate limits, concurrency limits and backpressure: [Client.SetLimit], [RateLimited], [Budget].
//   - Webhooks: [SetWebhookSource] (inbound), [Client.SetWebhookEndpoint] (outbound).
//
// # Workflows
//
//   - Chains: [NewWorkflow], [Then], [After].
//   - Fan-out and fan-in: [Each], [Fold], [Join], [Zip].
//   - Reshaping values: [Pick], [Const], [Chunk], [Flatten].
//   - Branches and races: [If], [When], [Switch], [FirstOf], [SomeOf].
//   - Error handling: [ThenSettled], [Failed], [EachSettled], [Tolerate], [RunAll].
//   - Sagas (compensation) and cleanup: [WithUndo], [KeepUncertain], [Finally], [JobOutcome].
//   - Child workflows and dynamic graphs: [ThenJob], [EachJob], [Expand].
//   - Durable timers: [Delay], [DelayUntil].
//   - Signals: [AwaitSignal], [Signal.Send], [WithSignal].
//   - Human approval and callbacks: Ask and Receive in package durable.
//   - Requests with a reply: [NewRequest], [Request.Call], [Request.Reply], [OrStart].
//   - Order per key and locks: [Wait], [LockBy].
//   - Continue-as-new and loops: [Again].
//
// # Managing jobs
//
//   - Status and search: [Client.Status], [StateOf], [Client.Watch], [Client.List], [Attributes],
//     [NewView].
//   - Diagnosis: [Client.Explain], [Client.Logs], [Client.Attempts].
//   - Control: [Client.Cancel], [Client.Pause], [Client.Retry], [Client.Repair],
//     [Client.Fork], [Client.ChangeInput].
//   - Dead-letter queue: [Client.Dead].
//   - Errors: [JobError], [DeclareError], [APIError], [OutcomeUnknownError], and sentinels such as
//     [ErrNotFound].
//
// # Side effects
//
// This package reads the environment only in [FromEnv], has no side effects on import, and does not
// import the server.
package sdk
