using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Fanfold;

internal static class UploadTests
{
    private const int Size = 100_000;
    private static readonly JobType<int> Text = new("text", Attempts: 1);

    private static string TextOf(int length) => string.Concat(Enumerable.Range(0, length))[..length];

    private static Task<WebApplication> StartProxy(App app, Func<string, string, int?> reject) =>
        WorkerTests.StartProxy(app, body => reject("report", body), rejectOther: reject);

    private static Task StartWorker(App app)
    {
        app.Handle(Text, TextOf);
        return app.StartAsync();
    }

    private static async Task WantResult(App app, int length, string? id = null) => Check.Equal(
        true, await app.Jobs.ResultAsync<string>(id ?? await app.Jobs.EnqueueAsync(Text, length)) == TextOf(length));

    public static async Task PiecesPassABodyLimitAndHiccups(App app)
    {
        Queue<int?> hiccups = new([502, null, WorkerTests.NoResponse, null, 503, null, 200]);
        await using var proxy = await StartProxy(app, (path, body) =>
            body.Length > 20_000 ? 413 : path.Contains("upload") && hiccups.TryDequeue(out var next) ? next : null);
        await StartWorker(app);
        await WantResult(app, 3 * Size);
        Check.Equal(0, hiccups.Count);
    }

    public static async Task AResultThatWouldFitIntoItsReportIsUploadedIfThatIsTooLarge(App app)
    {
        await using var proxy = await StartProxy(app, (_, body) => body.Length > 9000 ? 413 : null);
        await StartWorker(app);
        await WantResult(app, 20_000);
    }

    public static async Task NoTimeoutAppliesToAnUpload(App app)
    {
        var blocked = new Lazy<Task>(() => Task.Delay(4500));
        await using var proxy = await StartProxy(app, (path, _) =>
            path.Contains("upload") && !blocked.Value.IsCompleted ? 503 : null);
        await StartWorker(app);
        var options = new { timeout_ms = 3000, hard_timeout_ms = 4000, retry = new { max_attempts = 1 } };
        var step = new { name = "text", kind = "task", task = "text", input = new { op = "input" }, options };
        var graph = new { v = 1, name = "text", steps = new[] { step }, output = new { op = "step", step = "text" } };
        var job = new { graph, input = new { inline = Connection.Encode(Size) } };
        var response = await app.Jobs.CallAsync("SubmitJobs", new { jobs = new[] { job } });
        await WantResult(app, Size, response.GetProperty("results")[0].GetProperty("id").GetString());
    }

    public static async Task AnUploadThatTheLeaderHasLostStartsOverUnderANewId(App app)
    {
        ConcurrentBag<string> ids = [];
        var reports = 0;
        int? Note(string path, string body)
        {
            if (path.Contains("upload")) ids.Add(Regex.Match(path, "&id=[0-9a-f]+").Value);
            return null;
        }
        string Lose(string body) => body.Contains("\"blob\"") && reports++ == 0
            ? Regex.Replace(body, "\"id\":\"[^\"]+", $"\"id\":\"{Convert.ToBase64String(new byte[16])}")
            : body;
        await using var proxy = await WorkerTests.StartProxy(app, _ => null, rejectOther: Note, rewrite: Lose);
        await StartWorker(app);
        await WantResult(app, Size);
        Check.Equal(true, ids.Distinct().Count() > 1);
    }

    public static async Task ARejectedUploadHoldsUpNoOtherAndEndsWithItsJob(App app)
    {
        var rejected = false;
        var released = false;
        await using var proxy = await StartProxy(app, (path, body) =>
        {
            if (body.Contains("\"leaseLost\":true")) released = true;
            if (!path.Contains($"size={Size + 2}&")) return null;
            rejected = true;
            return 403;
        });
        await StartWorker(app);
        var id = await app.Jobs.EnqueueAsync(Text, Size);
        await Check.Eventually(() => rejected);
        await WantResult(app, 2 * Size);
        await app.Jobs.CancelAsync(id);
        await Check.Eventually(() => released);
    }

    public static async Task AnUploadOutlastsTheDrainAndTheShutdownTimeoutOfTheHost(App app)
    {
        app.Options.Drain = TimeSpan.FromMilliseconds(100);
        app.Services.Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.FromMilliseconds(200));
        var blocked = new Lazy<Task>(() => Task.Delay(5000)); // longer than a poll and the wait for reports
        await using var proxy = await StartProxy(app, (path, _) =>
            path.Contains("upload") && !blocked.Value.IsCompleted ? 503 : null);
        await StartWorker(app);
        var id = await app.Jobs.EnqueueAsync(Text, Size);
        await Check.Eventually(() => blocked.IsValueCreated);
        await app.StopAsync();
        Check.Equal("SUCCESS", (await app.OnJob("GetJob", id)).GetProperty("job").GetProperty("state").GetString());
    }

    public static async Task ANodeWithoutUploadsGetsTheResultInItsReport(App app)
    {
        await using var proxy = await StartProxy(app, (path, body) =>
            path.Contains("upload") ? 404 : body.Contains("\"finished\"") ? 400 : null);
        await StartWorker(app);
        await WantResult(app, Size);
    }

    public static Task TheWindowFollowsTheLink(App _)
    {
        var window = new UploadWindow();
        List<int> sizes = [];
        foreach (var speed in (double[])[10, 10, 0.7, 0.25])
        {
            window.Adjust(window.Size, window.Size, speed);
            sizes.Add(window.Size >> 10);
        }
        Check.Equal([64, 128, 128, 32], sizes);
        window.Adjust(1000, 1000, 10);
        Check.Equal(32 << 10, window.Size);
        window.Shrink(5000);
        Check.Equal(4 << 10, window.Size);
        Check.Equal(false, window.LowerMaxPiece(4 << 10));
        return Task.CompletedTask;
    }
}
