using System.Collections.Concurrent;
using Fanfold;

internal static class WorkerTests
{
    public static async Task OnlyTheListedQueuesAreServedAndInOrder(App app)
    {
        app.Options.WorkerCount = 1;
        app.Options.Queues = ["urgent", "default"];
        var order = new ConcurrentQueue<string>();
        var types = new[] { "other", "default", "urgent" }.Select(queue => new JobType<int>(queue, queue)).ToList();
        foreach (var type in types)
        {
            app.Handle(type, n =>
            {
                order.Enqueue(type.Queue);
                return n;
            });
        }
        foreach (var type in types.SelectMany(type => Enumerable.Repeat(type, 5))) await app.Jobs.EnqueueAsync(type, 0);
        await app.StartAsync();
        await Check.Eventually(() => order.Count >= 10);
        Check.Equal("uuuuuddddd", string.Concat(order.Select(queue => queue[0])));
        Check.Equal(1, app.Logged.Count(line => line.Contains("other has a handler")));
    }

    public static async Task AHandlersInterfaceCanBeRegisteredLater(App app)
    {
        var type = new JobType<int>("count");
        app.Services.AddJobHandler(type, (IList<int> list, int n, JobContext _) => Task.FromResult(list[n]));
        app.Services.AddScoped<IList<int>>(_ => [7]);
        await app.StartAsync();
        Check.Equal(7, await app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(type, 0)));
    }

    public static async Task ARecurringJobKeepsItsPriority(App app)
    {
        await app.Jobs.AddOrUpdateRecurringAsync("rent", new JobType<int>("t") { Priority = 0 }, 0, "@yearly");
        var schedule = (await app.OnSchedule("GetSchedule", "rent")).GetProperty("schedule").GetProperty("schedule");
        Check.Equal(1, schedule.GetProperty("options").GetProperty("priority").GetInt32());
    }

    public static async Task ACaughtShutdownIsRequeued(App app)
    {
        app.Options.Drain = TimeSpan.FromSeconds(4);
        var started = 0;
        var type = app.Handle(new JobType<bool>("mail"), async (retries, job) =>
        {
            Interlocked.Increment(ref started);
            await Task.Delay(-1, job.Cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return retries ? throw new JobException("busy") { RetryAfter = TimeSpan.FromHours(1) } : 0;
        });
        await app.StartAsync();
        var swallows = await app.Jobs.EnqueueAsync(type, false);
        var retried = await app.Jobs.EnqueueAsync(type, true);
        await Check.Eventually(() => started == 2);
        app.Lifetime.StopApplication();
        foreach (var job in new[] { swallows, retried })
        {
            var attempts = "STARTED";
            while (attempts.Contains("STARTED")) attempts = (await app.OnJob("ListAttempts", job)).ToString();
            Check.Equal(true, attempts.Contains("RELEASED"));
        }
    }

    public static async Task ARejectedWorkerLeavesItsHostRunningAndRecovers(App app)
    {
        var type = app.Handle(new JobType<int>("echo"), n => n);
        app.Options.Lease = TimeSpan.FromDays(1);
        await app.StartAsync();
        await Check.Eventually(() => app.Logged.Any(line => line.Contains("keeps trying")));
        app.Options.Lease = TimeSpan.FromSeconds(15);
        Check.Equal(7, await app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(type, 7)));
        Check.Equal(false, app.Lifetime.ApplicationStopping.IsCancellationRequested);
        Check.Equal(0, Environment.ExitCode);
    }

    public static async Task AReportThatAProxyRejectsDoesNotRepeatTheWork(App app)
    {
        List<int> runs = [];
        var uploads = 0;
        // In the end, the proxy takes turns among three backends, of which one is good.
        int?[] turns = [403, null, 403];
        Queue<int?> outage = new([404, 200, 502, .. Enumerable.Repeat(turns, 1000).SelectMany(turn => turn)]);
        await using var proxy = await StartProxy(app, report =>
        {
            if (report.Length > 9000)
            {
                uploads++;
                return 413;
            }
            if (report.Contains("xxxxx")) return 403;
            return runs.Count == 2 && outage.TryDequeue(out var status) ? status : null;
        });
        var type = app.Handle(new JobType<int>("text", Attempts: 2), length =>
        {
            runs.Add(length);
            if (length == 5) throw new JobException("xxxxx") { Permanent = true };
            return new string('x', length);
        });
        await app.StartAsync();
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 9000)));
        Check.Equal("x", await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 1)));
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 5)));
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 9500)));
        Check.Equal([9000, 1, 5, 9500], runs);
        Check.Equal(true, uploads <= 2 + 3); // a proxy may block a client that causes many more errors
        await Check.Eventually(() => app.Logged.Count(line => line.Contains("counts as failed")) == 3);
        Check.Equal(1, app.Logged.Count(line => line.Contains("is not reported yet")));
    }

    public static async Task AResultPassesBackendsWithDifferentBodyLimits(App app)
    {
        var uploads = 0;
        int? Reject(string report) => report.Length > 9000 && uploads++ % 9 != 1 ? 413 : null;
        await using var proxy = await StartProxy(app, Reject);
        var type = app.Handle(new JobType<int>("text"), length => new string('x', length));
        await app.StartAsync();
        foreach (var length in (int[])[9200, 9100, 9000])
        {
            var id = await app.Jobs.EnqueueAsync(type, length);
            Check.Equal(length, (await app.Jobs.ResultAsync<string>(id))?.Length);
        }
    }

    public static async Task AResultAboveTheBodyLimitPassesInChunks(App app)
    {
        Queue<int?> hiccups = new([404, 200, 502, null, 403]);
        int? Reject(string body) =>
            body.Length > 500_000 ? 413 : body.Contains("\"blob\"") && hiccups.TryDequeue(out var next) ? next : null;
        await using var proxy = await StartProxy(app, Reject);
        var text = string.Concat(Enumerable.Range(0, 150_000));
        var runs = 0;
        var type = app.Handle(new JobType<int>("text"), _ => ++runs + text);
        await app.StartAsync();
        Check.Equal(true, await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 0)) == 1 + text);
    }

    public static async Task AResultFailsIfItsChunksAreRejectedToo(App app)
    {
        var chunks = 0;
        await using var proxy = await StartProxy(app, body =>
        {
            if (body.Contains("\"blob\"")) chunks++;
            return body.Length > 100_000 ? 413 : null;
        });
        var type = app.Handle(new JobType<int>("text"), length => new string('x', length));
        await app.StartAsync();
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 300_000)));
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 300_000)));
        Check.Equal(1, chunks); // a proxy may block a client that causes many errors
    }

    public static async Task AResultFailsIfItsChunksCannotPassBeforeAHardTimeout(App app)
    {
        await using var proxy = await StartProxy(app, body =>
            body.Length > 500_000 ? 413 : body.Contains("\"blob\"") ? 503 : null);
        app.Handle(new JobType<int>("text"), length => new string('x', length));
        await app.StartAsync();
        var result = app.Jobs.ResultAsync<string>(await SubmitWith(app, "hard_timeout_ms", 2500));
        await Check.Fails("JOB_FAILED", result);
        Check.Equal(true, result.Exception!.InnerException!.Message.Contains("413"));
    }

    public static async Task ChunksOutlastAHeartbeatTimeout(App app)
    {
        var blocked = Task.Delay(5000);
        await using var proxy = await StartProxy(app, body =>
            body.Length > 500_000 ? 413 : body.Contains("\"blob\"") && !blocked.IsCompleted ? 503 : null);
        app.Handle(new JobType<int>("text"), length => new string('x', length));
        await app.StartAsync();
        var result = await app.Jobs.ResultAsync<string>(await SubmitWith(app, "heartbeat_ms", 1500));
        Check.Equal(600_000, result?.Length);
    }

    public static async Task AResultWhoseReportGetsNoResponsePassesInChunksBeforeItsTimeout(App app)
    {
        await using var proxy = await StartProxy(app, body => body.Length > 500_000 ? NoResponse : null);
        var limited = new JobType<int>("text") { Attempts = 1, Timeout = TimeSpan.FromSeconds(1) };
        var type = app.Handle(limited, length => new string('x', length));
        await app.StartAsync();
        var result = await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 1_200_000));
        Check.Equal(1_200_000, result?.Length);
    }

    public static async Task AResultThatEndsLateInADrainPassesInChunks(App app)
    {
        app.Options.Drain = TimeSpan.FromSeconds(2);
        await using var proxy = await StartProxy(app, body => body.Length > 500_000 ? 413 : null);
        var type = app.Handle(new JobType<int>("text"), length =>
        {
            app.Lifetime.StopApplication();
            return new string('x', length);
        });
        await app.StartAsync();
        var result = await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 600_000));
        Check.Equal(600_000, result?.Length);
    }

    // Returns an uplink whose requests of that size have timed out for 10 s.
    private static Uplink Stall(int size, int probeMs, bool isAnswered)
    {
        long now = 10_000;
        var uplink = new Uplink(() => now, (_, _) =>
        {
            now += probeMs;
            return Task.FromResult(isAnswered);
        });
        for (var i = 0; i < 8; i++) uplink.Note(size, began: 0, timedOut: true);
        return uplink;
    }

    public static async Task ANodeAnswersTheProbeOfTheLink(App app)
    {
        using var nodes = new Connection(app.Options, token: null);
        Check.Equal(true, await nodes.SendProbeAsync([.. " \t\r\n"u8], Timeout.InfiniteTimeSpan));
    }

    public static Task LostRequestsGetNoLongTry(App _)
    {
        const int Size = 300_000;
        Check.Equal(0, Stall(Size, probeMs: 30_000, isAnswered: false).Begin(Size).AllowanceMs);
        Check.Equal(0, Stall(Size, probeMs: 300, isAnswered: true).Begin(Size).AllowanceMs);
        return Task.CompletedTask;
    }

    public static async Task AQuickProbeAbandonsALostLongTry(App _)
    {
        const int Size = 300_000;
        long now = 10_000;
        var probeMs = 3000;
        var uplink = new Uplink(() => now, (_, _) =>
        {
            now += probeMs;
            return Task.FromResult(true);
        });
        for (var i = 0; i < 8; i++) uplink.Note(Size, began: 0, timedOut: true);
        var abandoned = uplink.Begin(Size).Abandoned;
        probeMs = 700; // the round trips to a distant node
        using var probing = uplink.KeepProbing(Size);
        for (var i = 0; i < 300 && !abandoned.IsCancellationRequested; i++)
        {
            now += 1000;
            await Task.Delay(100);
        }
        Check.Equal(true, abandoned.IsCancellationRequested);
    }

    public static Task AQuickAnswerInAStallAbandonsTheLongTries(App _)
    {
        const int Size = 300_000;
        var uplink = Stall(Size, probeMs: 3000, isAnswered: true);
        var abandoned = uplink.Begin(Size).Abandoned;
        Check.Equal(false, abandoned.IsCancellationRequested);
        uplink.Note(Size, began: 12_000, timedOut: false);
        Check.Equal(true, abandoned.IsCancellationRequested);
        return Task.CompletedTask;
    }

    public static Task LargeRequestsGetMoreTimeWhileTheLinkIsSlow(App _)
    {
        const int Size = 300_000;
        long now = 0;
        var uplink = new Uplink(() => now, (_, _) =>
        {
            now += 3000;
            return Task.FromResult(true);
        });
        List<int> allowances = [];
        bool Try(int needsMs)
        {
            var began = now;
            allowances.Add(uplink.Begin(Size).AllowanceMs);
            var timeout = Math.Max(5000, allowances[^1]);
            now += Math.Min(needsMs, timeout);
            uplink.Note(Size, began, timedOut: needsMs > timeout);
            return needsMs <= timeout || allowances.Count > 20;
        }
        foreach (var needsMs in (int[])[30_000, 30_000, 0, 0])
        {
            while (!Try(needsMs)) { }
        }
        Check.Equal([.. new int[8], 108_000, 108_000, 108_000, 0], allowances);
        return Task.CompletedTask;
    }

    // A proxy may block a client that causes many errors, and the client's other jobs then run again.
    public static async Task ReportsFindALoweredBodyLimitTogether(App app)
    {
        var uploads = 0;
        int? Reject(string report) => report.Length > 9000 && Interlocked.Increment(ref uploads) != 2 ? 413 : null;
        await using var proxy = await StartProxy(app, Reject);
        var type = app.Handle(new JobType<int>("text"), length => new string('x', length));
        await app.StartAsync();
        await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 9900));
        var ids = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => app.Jobs.EnqueueAsync(type, 9000)));
        foreach (var id in ids) await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(id));
        Check.Equal(true, uploads < 3 * ids.Length, $"whether {uploads} uploads are few");
    }

    public static async Task ARetryOvertakesReportsThatNeverPass(App _)
    {
        var pace = new RetryPace();
        var stuck = Enumerable.Range(0, 100).Select(_ => pace.WaitAsync(1, default)).ToList();
        await pace.WaitAsync(0, default);
        Check.Equal(false, stuck.All(retry => retry.IsCompleted));
    }

    // A rate limit that counts denied requests would otherwise stay exceeded until the lease has ended.
    public static async Task ReportsShareOnePaceOfRetriesInAnOutage(App app)
    {
        var (reports, polls, runs) = (0, 0, 0);
        int? RejectReport(string body) => polls < 10 && Interlocked.Increment(ref reports) > 0 ? 503 : null;
        int? RejectPoll() => reports > 0 && Interlocked.Increment(ref polls) < 10 ? 503 : null;
        await using var proxy = await StartProxy(app, RejectReport, RejectPoll);
        var type = app.Handle(new JobType<int>("count"), _ => Interlocked.Increment(ref runs));
        List<string> ids = [];
        while (ids.Count < app.Options.WorkerCount) ids.Add(await app.Jobs.EnqueueAsync(type, 0));
        await app.StartAsync();
        foreach (var id in ids) await app.Jobs.ResultAsync<int>(id);
        Check.Equal(ids.Count, runs);
        Check.Equal(true, reports < 5 * ids.Count, $"whether {reports} requests are few");
    }

    public static async Task AReportThatNeverArrivesIsHeldUntilItsJobIsCanceled(App app)
    {
        var replaced = false;
        await using var proxy = await StartProxy(app, report =>
        {
            replaced |= report.Contains("could not be reported");
            return report.Contains("swallowed") ? 200 : null;
        });
        var type = app.Handle(new JobType<string>("echo"), text => text);
        await app.StartAsync();
        var id = await app.Jobs.EnqueueAsync(type, "swallowed");
        await Check.Eventually(() => app.Logged.Any(line => line.Contains("is not reported yet")));
        Check.Equal(false, replaced);
        await app.Jobs.CancelAsync(id);
        await Check.Eventually(() => replaced);
    }

    public static async Task AnAttemptCountsAsFailedOnlyIfANodeHasAcceptedThat(App app)
    {
        await using var proxy = await StartProxy(app, report =>
            report.Contains("blocked") ? 403 : report.Contains("could not be reported") ? 409 : null);
        var runs = 0;
        var type = app.Handle(new JobType<int>("text"), _ => ++runs == 1 ? "blocked" : "allowed");
        await app.StartAsync();
        Check.Equal("allowed", await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 0)));
        Check.Equal(false, app.Logged.Any(line => line.Contains("counts as failed")));
    }

    public static async Task AShutdownNamesTheJobsThatItCouldNotReport(App app)
    {
        app.Options.Drain = TimeSpan.FromMilliseconds(100);
        await using var proxy = await StartProxy(app, _ => 404);
        var type = app.Handle(new JobType<int>("echo"), n => n);
        await app.StartAsync();
        var id = await app.Jobs.EnqueueAsync(type, 0);
        await Check.Eventually(() => app.Logged.Any(line => line.Contains("is not reported yet")));
        app.Lifetime.StopApplication();
        await Check.Eventually(() => app.Logged.Any(line => line.Contains("1 unreported jobs") && line.Contains(id)));
    }

    // Submits one attempt with the input 600,000, and with a step option that only other SDKs offer.
    private static async Task<string> SubmitWith(App app, string option, int value)
    {
        var options = new Dictionary<string, object> { [option] = value, ["retry"] = new { max_attempts = 1 } };
        var step = new { name = "text", kind = "task", task = "text", input = new { op = "input" }, options };
        var graph = new { v = 1, name = "text", steps = new[] { step }, output = new { op = "step", step = "text" } };
        var job = new { graph, input = new { inline = "600000"u8.ToArray() } };
        var response = await app.Jobs.CallAsync("SubmitJobs", new { jobs = new[] { job } });
        return response.GetProperty("results")[0].GetProperty("id").GetString()!;
    }

    private const int NoResponse = 0; // in place of a status

    // The proxy answers a report with the status that reject returns for its body, and a poll likewise.
    private static async Task<WebApplication> StartProxy(
        App app, Func<string, int?> reject, Func<int?>? rejectPoll = null)
    {
        var node = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        node.BaseAddress = new("http://" + app.Options.Address);
        var builder = WebApplication.CreateSlimBuilder(["--urls", "http://127.0.0.1:0"]);
        builder.Logging.ClearProviders();
        var proxy = builder.Build();
        proxy.Lifetime.ApplicationStopped.Register(node.Dispose);
        proxy.Map("{**path}", async (HttpRequest request, string path) =>
        {
            const string Json = "application/json";
            using var bytes = new MemoryStream();
            await request.Body.CopyToAsync(bytes);
            var body = System.Text.Encoding.UTF8.GetString(bytes.ToArray());
            var rejection = path.EndsWith("report") || path.EndsWith("PutChunk") ? reject(body) : null;
            if (path.EndsWith("poll")) rejection = rejectPoll?.Invoke();
            if (rejection == NoResponse)
            {
                request.HttpContext.Abort();
                return Results.Empty;
            }
            if (rejection is { } status)
            {
                var code = status switch { 403 => "FORBIDDEN", 409 => "STALE", 503 => "NO_LEADER", _ => "NO_ROUTE" };
                return Results.Text(status == 413 ? "[]" : $$"""{"code": "{{code}}"}""", Json, null, status);
            }
            using var content = new ByteArrayContent(bytes.ToArray());
            content.Headers.ContentType = new(request.ContentType ?? Json);
            const string Space = "X-Fanfold-Namespace";
            if (request.Headers[Space] is [{ } space]) content.Headers.Add(Space, space);
            using var response = request.Method == "GET"
                ? await node.GetAsync(path + request.QueryString)
                : await node.PostAsync(path, content);
            var type = response.Content.Headers.ContentType?.MediaType;
            return Results.Text(await response.Content.ReadAsByteArrayAsync(), type, (int)response.StatusCode);
        });
        await proxy.StartAsync();
        app.Options.Address = proxy.Urls.Single();
        return proxy;
    }

    public static async Task ZeroOptionsWarn(App app)
    {
        var type = app.Handle(new JobType<int>("echo"), n => n);
        app.Options.Lease = TimeSpan.Zero;
        app.Options.WorkerCount = 0;
        await app.StartAsync();
        Check.Equal(7, await app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(type, 7)));
        Check.Equal(2, app.Logged.Count(line => line.Contains("must be positive")));
    }

    // The host stops its services only later, when the web server has finished its requests.
    public static async Task TheDrainStartsWithApplicationStopping(App app)
    {
        app.Options.Drain = TimeSpan.FromSeconds(2);
        var stopped = new TaskCompletionSource<StopReason>();
        var type = app.Handle(new JobType<int>("wait"), async (_, job) =>
        {
            app.Lifetime.StopApplication();
            await Check.Eventually(() => job.Cancellation.IsCancellationRequested);
            return stopped.TrySetResult(job.Stopped);
        });
        await app.StartAsync();
        await app.Jobs.EnqueueAsync(type, 0);
        Check.Equal(StopReason.Shutdown, await stopped.Task);
    }

    // One handler can block more threads than any minimum provides.
    public static async Task AnExhaustedThreadPoolCostsNoLease(App app)
    {
        app.Options.Lease = TimeSpan.FromSeconds(5);
        var type = app.Handle(new JobType<int>("spread") { AtMostOnce = true }, count =>
        {
            var end = DateTime.UtcNow + (2 * app.Options.Lease);
            void Block()
            {
                while (DateTime.UtcNow < end) Thread.Sleep(200);
            }
            Task.WaitAll(Enumerable.Range(0, count).Select(_ => Task.Run(Block)));
            return count;
        });
        await app.StartAsync();
        Check.Equal(500, await app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(type, 500)));
    }
}
