using Fanfold;

// The rows of the Hangfire guide.
internal static class ClientTests
{
    public static async Task ZeroAttemptsAndAnEmptyKeyAreRejected(App app)
    {
        await Check.Fails("INVALID", Task.Run(() => new JobType<int>("charge", Attempts: 0)));
        await Check.Fails("INVALID", Task.Run(() => new JobType<int>("charge") with { Attempts = 0 }));
        await Check.Fails("INVALID", app.Jobs.EnqueueAsync(new JobType<int>("charge"), 1, key: ""));
    }

    public static async Task WithATokenNoSchemeMeansTls(App app)
    {
        foreach (var address in "a:1 10.0.0.1:1 [fd00::1]:1 127.0.0.1.example:1 localhost.example:1".Split(' '))
        {
            Check.Equal("https://" + address, Connection.UrlOf(address, null, "token"));
            Check.Equal("http://" + address, Connection.UrlOf(address, null, null));
            Check.Equal("http://" + address, Connection.UrlOf("http://" + address, null, "token"));
        }
        foreach (var address in "127.9.9.9:1 [::1]:1 localhost:1".Split(' '))
        {
            Check.Equal("http://" + address, Connection.UrlOf(address, null, "token"));
        }
        app.Options.Address = "https://" + app.Options.Address; // the node has no TLS
        app.Options.Token = "token";
        await Check.Fails("TLS", app.Jobs.CallAsync("ClusterStatus", new { }));
    }

    public static async Task ASecondAddFanfoldKeepsTheOptionsOfTheFirst(App app)
    {
        app.Services.AddKeyedSingleton<object>("other", new object());
        app.Services.AddFanfold(options => options.WorkerCount = 3);
        Check.Equal(3, app.Options.WorkerCount);
        var id = await app.Jobs.EnqueueAsync(new JobType<int>("charge"), 1);
        await app.Jobs.CallAsync("GetJob", new { app.Options.Namespace, id });
    }

    public static async Task CallAsyncUsesTheNamespaceUnlessTheRequestHasOne(App app)
    {
        var id = await app.Jobs.EnqueueAsync(new JobType<int>("charge"), 1);
        await app.Jobs.CallAsync("GetJob", new { id });
        await Check.Fails("NOT_FOUND", app.Jobs.CallAsync("GetJob", new { Namespace = "other", id }));
        await app.Jobs.CallAsync("ClusterStatus", new { });
        var limit = new { scope = "TASK", name = "charge", kind = "CONCURRENCY", n = 1 };
        await app.Jobs.CallAsync("SetLimit", new { limit });
        var limits = await app.Jobs.CallAsync("ListLimits", new { app.Options.Namespace });
        Check.Equal(1, limits.GetProperty("limits").GetArrayLength());
    }

    public static async Task AtMostOnceOverridesAttemptsAlsoInASchedule(App app)
    {
        var runs = 0;
        var type = new JobType<int>("charge", Attempts: 2) { AtMostOnce = true };
        app.Handle<int, int>(type, _ => throw new IOException($"run {++runs}"));
        await app.StartAsync();
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(type, 0)));
        await app.Jobs.AddOrUpdateRecurringAsync("rent", type, 0, "@yearly");
        var triggered = await app.OnSchedule("TriggerSchedule", "rent");
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<int>(triggered.GetProperty("id").GetString()!));
        Check.Equal(2, runs);
    }

    public static async Task AnUnknownOutcomeNamesTheKey(App app)
    {
        List<string?> keys = [];
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        await using var proxy = builder.Build();
        proxy.Urls.Add("http://127.0.0.1:0");
        proxy.MapPost("/v1/jobs", (System.Text.Json.JsonElement job) =>
        {
            keys.Add(job.GetProperty("key").GetString());
            return Results.StatusCode(keys.Count == 1 ? 502 : 404);
        });
        await proxy.StartAsync();
        app.Options.Address = proxy.Urls.Single();
        var call = app.Jobs.EnqueueAsync(new JobType<int>("t"), 0);
        await Check.Fails("OUTCOME_UNKNOWN", call);
        var error = (FanfoldException)call.Exception!.InnerException!;
        Check.Equal([error.JobKey, error.JobKey], keys);
        Check.Equal(true, error.Message.EndsWith($"key: \"{error.JobKey}\"", StringComparison.Ordinal));
        await Check.Fails("HTTP", app.Jobs.EnqueueAsync(new JobType<int>("t"), 0));
    }

    public static async Task AWaitOutlastsAProxyAndInAHandlerADenial(App app)
    {
        var denied = Results.Json(new { code = "UNAUTHENTICATED", message = "revoked" }, statusCode: 401);
        var unrouted = Results.Json(new { code = "NO_ROUTE" }, statusCode: 404);
        Queue<IResult> script = new();
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        await using var proxy = builder.Build();
        proxy.Urls.Add("http://127.0.0.1:0");
        proxy.MapGet("/v1/jobs/J/result", () => script.TryDequeue(out var next) ? next : denied);
        await proxy.StartAsync();
        using var client = new FanfoldClient(new FanfoldOptions { Address = proxy.Urls.Single() });
        Task<int> Wait(params IResult[] responses)
        {
            script = new(responses);
            return client.ResultAsync<int>("J");
        }

        await Check.Fails("HTTP", Wait(Results.NotFound()));
        Check.Equal(7, await Wait(Results.Accepted(), Results.Unauthorized(), unrouted, Results.Json(7)));
        var outside = Wait(denied);
        await Check.Fails("UNAUTHENTICATED", outside);
        Check.Equal(true, outside.Exception!.InnerException!.Message.Contains("do not submit it again"));

        Task<int>? endless = null;
        var once = app.Handle<int, int>(new("once", Attempts: 1), (_, _) => Wait(denied, Results.Json(7)));
        var forever = app.Handle<int, int>(new("forever", Attempts: 1), (_, _) => endless = Wait());
        await app.StartAsync();
        Check.Equal(7, await app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(once, 0)));
        var id = await app.Jobs.EnqueueAsync(forever, 0);
        await Check.Eventually(() => endless is not null);
        await app.Jobs.CancelAsync(id);
        await Check.Eventually(() => endless!.IsCompleted);
        Check.Equal(true, endless!.IsCanceled);
    }

    public static async Task EveryOverlapPolicyReachesTheSchedule(App app)
    {
        List<string?> stored = [];
        foreach (var overlap in Enum.GetValues<ScheduleOverlap>())
        {
            await app.Jobs.AddOrUpdateRecurringAsync("rent", new JobType<int>("t"), 0, "@yearly", overlap: overlap);
            var status = (await app.OnSchedule("GetSchedule", "rent")).GetProperty("schedule");
            stored.Add(status.GetProperty("schedule").GetProperty("overlap").GetString());
        }
        Check.Equal(["SKIP", "ALLOW", "QUEUE_ONE", "CANCEL_OLD"], stored);
    }

    public static async Task CronNeverRunsOnlyWhenTriggered(App app)
    {
        var type = app.Handle(new JobType<int>("echo"), n => n);
        await app.StartAsync();
        foreach (var cron in new[] { "0 0 31 2 *", "@yearly", "0 0 31 2 *" })
        {
            await app.Jobs.AddOrUpdateRecurringAsync("manual", type, 7, cron);
            var status = (await app.OnSchedule("GetSchedule", "manual")).GetProperty("schedule");
            Check.Equal(cron == "@yearly", status.TryGetProperty("nextTickMs", out _));
        }
        var triggered = await app.OnSchedule("TriggerSchedule", "manual");
        Check.Equal(7, await app.Jobs.ResultAsync<int>(triggered.GetProperty("id").GetString()!));
    }

    public static async Task CronThatDiffersFromHangfireWarnsOrIsRejected(App app)
    {
        Task Add(string name, string cron) => app.Jobs.AddOrUpdateRecurringAsync(name, new JobType<int>("t"), 0, cron);
        foreach (var cron in new[] { "0 0 13 * ?", "0 0 0 * 1 5" }) await Add("same", cron);
        Check.Equal([], app.Logged.ToArray());
        await Add("friday", "0 0 13 * 5");
        Check.Equal(1, app.Logged.Count(line => line.Contains("friday runs when either")));
        foreach (var cron in new[] { "0 0 L * *", "0 0 3W * *", "0 0 * * 6#3", "0 22-1 * * *", "@every_minute" })
        {
            await Check.Fails("INVALID", Add("other", cron));
        }
        await Check.Fails("INVALID", Add("tenant:7", "@yearly"));
    }

    public static async Task RequeueHasAMethodForEachState(App app)
    {
        var runs = 0;
        var type = new JobType<int>("flaky", Attempts: 2);
        app.Handle(type, _ => ++runs < 3 ? throw new IOException() : runs);
        await app.StartAsync();
        var id = await app.Jobs.EnqueueAsync(type, 0, TimeSpan.FromDays(1));
        await Check.Fails("NOT_ENDED", app.OnJob("RetryJob", id));
        await app.OnJob("StartJob", id);
        while (!(await app.OnJob("RetryNow", id)).TryGetProperty("tasks", out _)) await Task.Delay(20);
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<int>(id));
        await app.OnJob("RetryJob", id);
        Check.Equal(3, await app.Jobs.ResultAsync<int>(id));
        await Check.Fails("CONFLICT", app.OnJob("RetryJob", id));
        await app.Jobs.CancelAsync(id);
        Check.Equal(1, app.Logged.Count(line => line.Contains("has no effect")));
    }

    public static async Task TwoContinuationsAreCreatedOnceEach(App app)
    {
        List<string> ids = [];
        var parent = app.Handle<int, int>(new("parent", Attempts: 1), async (_, job) =>
        {
            ids.Add(await app.Jobs.EnqueueAsync(new JobType<int>("mail"), 0, key: job.Key + "/mail"));
            ids.Add(await app.Jobs.EnqueueAsync(new JobType<int>("ship"), 0, key: job.Key + "/ship"));
            return ids.Count == 2 ? throw new IOException() : ids.Distinct().Count();
        });
        await app.StartAsync();
        var id = await app.Jobs.EnqueueAsync(parent, 0);
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<int>(id));
        await app.OnJob("RetryJob", id);
        Check.Equal(2, await app.Jobs.ResultAsync<int>(id));
    }
}
