// Tests what the conformance suite does not cover. .ci/dotnet runs it against a node. It uses no test
// framework, so that it builds without a package feed. Arguments select tests by name.
using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using Fanfold;

var tests = new[] { typeof(ValueTests), typeof(ClientTests), typeof(WorkerTests), typeof(UploadTests) }
    .SelectMany(group => group.GetMethods(BindingFlags.Public | BindingFlags.Static))
    .Where(test => args.Length == 0 || args.Contains(test.Name))
    .ToList();
var failed = tests.Count == 0;
foreach (var test in tests)
{
    await using var app = new App();
    try
    {
        await test.CreateDelegate<Func<App, Task>>()(app).WaitAsync(TimeSpan.FromMinutes(2));
        Console.WriteLine($"ok   {test.Name}");
    }
    catch (Exception e)
    {
        Console.WriteLine($"FAIL {test.Name}: {e}\n{string.Join('\n', app.Logged)}");
        failed = true;
    }
}
return failed ? 1 : 0;

// An application with a namespace of its own, which records its warnings and errors.
internal sealed class App : IAsyncDisposable, ILoggerProvider, ILogger
{
    private readonly HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
    private IHost? host;

    internal App()
    {
        builder.Logging.AddProvider(this);
        builder.Services.AddFanfold(options => Options = options);
        Options.Namespace = Guid.NewGuid().ToString("N");
    }

    internal FanfoldOptions Options { get; private set; } = null!;
    internal IServiceCollection Services => builder.Services;
    internal ConcurrentQueue<string> Logged { get; } = new();
    internal FanfoldClient Jobs => Built.Services.GetRequiredService<FanfoldClient>();
    internal IHostApplicationLifetime Lifetime => Built.Services.GetRequiredService<IHostApplicationLifetime>();
    private IHost Built => host ??= builder.Build();

    internal JobType<T> Handle<T, TResult>(JobType<T> type, Func<T, JobContext, Task<TResult>> run)
    {
        builder.Services.AddJobHandler(type, (object _, T input, JobContext job) => run(input, job));
        return type;
    }

    internal JobType<T> Handle<T, TResult>(JobType<T> type, Func<T, TResult> run) =>
        Handle(type, (input, _) => Task.FromResult(run(input)));

    internal Task StartAsync() => Built.StartAsync();
    internal Task StopAsync() => Built.StopAsync();
    internal Task<JsonElement> OnJob(string method, string id) => Jobs.CallAsync(method, new { id });

    internal Task<JsonElement> OnSchedule(string method, string name) => Jobs.CallAsync(method, new { name });

    public ILogger CreateLogger(string category) => this;
    public IDisposable? BeginScope<T>(T state) where T : notnull => null;
    public bool IsEnabled(LogLevel level) => level >= LogLevel.Warning;
    public void Dispose() { }

    public void Log<T>(LogLevel level, EventId id, T state, Exception? error, Func<T, Exception?, string> format)
    {
        if (IsEnabled(level)) Logged.Enqueue(format(state, error));
    }

    public async ValueTask DisposeAsync()
    {
        await Built.StopAsync();
        Built.Dispose();
    }
}

internal static class Check
{
    internal static void Equal<T>(T want, T got, [CallerArgumentExpression(nameof(got))] string what = "")
    {
        var wanted = JsonSerializer.Serialize(want);
        var actual = JsonSerializer.Serialize(got);
        if (actual != wanted) throw new InvalidOperationException($"{what} is {actual}, want {wanted}");
    }

    internal static async Task Fails(string code, Task call)
    {
        await call.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Equal(code, (call.Exception?.InnerException as FanfoldException)?.Code);
    }

    internal static async Task Eventually(Func<bool> holds)
    {
        while (!holds()) await Task.Delay(20);
    }
}
