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
            if (length >= 5) throw new JobException(new('x', length)) { Permanent = true };
            return new string('x', length);
        });
        await app.StartAsync();
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 9000)));
        Check.Equal("x", await app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 1)));
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<string>(await app.Jobs.EnqueueAsync(type, 5)));
        Check.Equal([9000, 1, 5], runs);
        Check.Equal(true, uploads <= 1 + 3); // a proxy may block a client that causes many more errors
        await Check.Eventually(() => app.Logged.Count(line => line.Contains("counts as failed")) == 2);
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

    internal const int NoResponse = 0; // in place of a status

    // The proxy answers a report with the status that reject returns for its body, and a poll likewise.
    // rejectOther gets the path with the query, and the body. rewrite changes what the node gets.
    internal static async Task<WebApplication> StartProxy(
        App app, Func<string, int?> reject, Func<int?>? rejectPoll = null,
        Func<string, string, int?>? rejectOther = null, Func<string, string>? rewrite = null)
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
            var target = path + request.QueryString;
            var rejection = path.EndsWith("report") ? reject(body) : rejectOther?.Invoke(target, body);
            if (path.EndsWith("poll")) rejection = rejectPoll?.Invoke();
            if (rejection == NoResponse)
            {
                request.HttpContext.Abort();
                return Results.Empty;
            }
            if (rejection is { } status)
            {
                var code = status switch
                {
                    400 => "INVALID",
                    403 => "FORBIDDEN",
                    409 => "STALE",
                    503 => "NO_LEADER",
                    _ => "NO_ROUTE",
                };
                return Results.Text(status == 413 ? "[]" : $$"""{"code": "{{code}}"}""", Json, null, status);
            }
            using var content = rewrite is null
                ? new ByteArrayContent(bytes.ToArray())
                : new StringContent(rewrite(body));
            content.Headers.ContentType = new(request.ContentType ?? Json);
            using var response = request.Method == "GET"
                ? await node.GetAsync(target)
                : await node.PostAsync(target, content);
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
