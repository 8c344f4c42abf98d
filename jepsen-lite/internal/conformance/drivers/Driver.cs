// Drives sdk/dotnet for the conformance suite.
using System.Text.Json;
using Fanfold;

var builder = Host.CreateEmptyApplicationBuilder(null);
builder.Logging.AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
builder.Services.AddFanfold(options =>
{
    options.Namespace = Actor.Setting("NAMESPACE");
    options.WorkerCount = int.Parse(Actor.Setting("SLOTS"));
    options.Timeout = TimeSpan.FromMinutes(1);
    options.Lease = TimeSpan.FromMilliseconds(int.Parse(Actor.Setting("LEASE_MS")));
    options.Drain = TimeSpan.FromMilliseconds(int.Parse(Actor.Setting("DRAIN_MS")));
})
    .AddJobHandler(Actor.Echo, (Actor _, JsonElement input, JobContext _) => Task.FromResult(input))
    .AddJobHandler(new JobType<Act>(Actor.Setting("PREFIX") + ".act"), (Actor actor, Act act, JobContext context) => actor.ActAsync(act, context));
using var host = builder.Build();
if (args[^1] == "worker")
{
    var logging = host.Services.GetRequiredService<ILoggerFactory>();
    if (Actor.Setting("LINGER") is null) logging.AddProvider(new ExitOnRejection());
    await host.RunAsync();
    if (Actor.Setting("LINGER") is not null)
    {
        File.AppendAllText(Path.Combine(Actor.Setting("DIR"), "worker"), "stopped\n");
        await Task.Delay(Timeout.Infinite);
    }
    return;
}
var client = host.Services.GetRequiredService<FanfoldClient>();
while (Console.ReadLine() is { } line)
{
    Console.WriteLine(JsonSerializer.Serialize(await AnswerAsync(JsonSerializer.Deserialize<Request>(line, JsonSerializerOptions.Web)!), JsonSerializerOptions.Web));
}

async Task<object> AnswerAsync(Request request)
{
    var type = new JobType<JsonElement>(request.Task) { Priority = request.Priority };
    var delay = TimeSpan.FromMilliseconds(request.DelayMs);
    Task<string> Submit(JsonElement input) => client.EnqueueAsync(type, input, delay, request.Key);
    try
    {
        var ids = new List<string>();
        foreach (var some in (request.Inputs ?? []).Chunk(20)) ids.AddRange(await Task.WhenAll(some.Select(Submit)));
        if (request.Op == "cancel") await client.CancelAsync(request.Id);
        if (request.Cron is { } cron) await client.AddOrUpdateRecurringAsync(request.Id, type, request.Input, cron);
        if (request.Op == "limit")
        {
            var limit = new { scope = "TASK", type.Name, kind = "WINDOW", n = 1, periodMs = 3_600_000 };
            await client.CallAsync("SetLimit", new { limit });
        }
        return request.Op switch
        {
            "submit" => new { id = await Submit(request.Input) },
            "result" => new { result = await client.ResultAsync<JsonElement>(request.Id) },
            "relay" => new { id = await Submit(await client.ResultAsync<JsonElement>(request.Id)) },
            _ => new { ids },
        };
    }
    catch (Exception e) when (e is FanfoldException or JsonException)
    {
        var ofJob = e.InnerException as JobException;
        return new { error = new { (e as FanfoldException)?.Code, e.Message, ofJob?.Type, ofJob?.Details } };
    }
}

internal sealed record Request(
    string Op, string Id, string Task, string? Key, JsonElement Input, JsonElement[]? Inputs,
    long DelayMs, int? Priority, string? Cron);

internal sealed record Act(string Id, string Do, int N, string Text);

// A rejected worker only logs an error. Whether that ends the process is the application's choice.
internal sealed class ExitOnRejection : ILoggerProvider, ILogger
{
    public ILogger CreateLogger(string category) => this;
    public IDisposable? BeginScope<T>(T state) where T : notnull => null;
    public bool IsEnabled(LogLevel level) => level == LogLevel.Error;
    public void Dispose() { }

    public void Log<T>(LogLevel level, EventId id, T state, Exception? error, Func<T, Exception?, string> format)
    {
        if (IsEnabled(level) && error is FanfoldException) Environment.Exit(1);
    }
}

internal sealed class UnprintableException : Exception
{
    public override string Message => throw new NotSupportedException();
}

internal sealed class Actor(FanfoldClient client)
{
    internal static readonly JobType<JsonElement> Echo = new(Setting("PREFIX") + ".echo");
    private static readonly Lock Events = new();
    private static readonly Func<object>[] OddOutcomes =
    [
        () => double.NaN,
        () => typeof(int),
        () => throw new OperationCanceledException(),
        () => throw new InvalidDataException("lone \ud800"),
        () => throw new InvalidDataException(new string('é', 1 << 20)),
        () => throw new UnprintableException(),
    ];

    internal static string Setting(string name) => Environment.GetEnvironmentVariable("CONFORMANCE_" + name)!;

    internal async Task<object?> ActAsync(Act act, JobContext context)
    {
        var file = Path.Combine(Setting("DIR"), act.Id);
        lock (Events) File.AppendAllText(file, "start\n");
        if (act.Do == "report") context.Progress(1, 2, act.Text);
        if (act.Do == "block") Thread.Sleep(act.N);
        if (act.Do == "occupy")
        {
            while (!File.Exists(Path.Combine(Setting("DIR"), "occupy.go"))) await Task.Delay(20);
            lock (Events) File.AppendAllText(file, "blocked\n");
            while (!File.Exists(file + ".go")) Thread.Sleep(20);
        }
        while (act.Do is "hold" or "swallow" or "ignore" or "report" && !File.Exists(file + ".go"))
        {
            if (act.Do is "hold" or "swallow" && context.Cancellation.IsCancellationRequested)
            {
                lock (Events) File.AppendAllText(file, $"stop {context.Stopped.ToString().ToLowerInvariant()}\n");
                if (act.Do == "swallow") break;
                context.Cancellation.ThrowIfCancellationRequested();
            }
            await Task.Delay(20);
        }
        return act.Do switch
        {
            "info" => new { context.Job, context.Attempt, context.Key, context.Headers },
            "fail" => context.Attempt <= act.N ? throw new IOException(act.Text) : context.Attempt,
            "later" => throw new JobException(act.Text) { RetryAfter = TimeSpan.FromMilliseconds(act.N) },
            "permanent" => throw new JobException(act.Text) { Permanent = true },
            "noEffect" => throw new JobException(act.Text) { NoEffect = true },
            "declared" => throw new JobException("declined") { Type = "card_declined", Details = JsonSerializer.SerializeToElement(new { limit = act.N }) },
            "odd" => act.N < OddOutcomes.Length ? OddOutcomes[act.N]() : "none",
            "large" => new string('x', act.N),
            "submit" => await client.ResultAsync<string>(await client.EnqueueAsync(Echo, JsonSerializer.SerializeToElement(act.Text))),
            _ => act.Id,
        };
    }
}
