// A Fanfold client and hosted worker. Copy this file into a project that has the generic host, such
// as an ASP.NET Core application. docs/migrate/hangfire.md shows how to use it.
#nullable enable

using System;
using System.Collections.Concurrent;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using System.Net.Http;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Threading;
using System.Threading.Tasks;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Fanfold;

/// <summary>A kind of job. Attempts include the first; 0 selects the default of 25.</summary>
public sealed record JobType<TInput>(string Name, string Queue = "default", int Attempts = 0, TimeSpan Timeout = default);

public sealed class FanfoldOptions
{
    /// <summary>The nodes, as HOST:PORT or URLs, separated by commas.</summary>
    public string Address { get; set; } = Variable("ADDR") ?? "127.0.0.1:7400";
    public string Namespace { get; set; } = "default";
    /// <summary>A directory from `fanfold tls`, which is read at startup.</summary>
    public string? Certificates { get; set; } = Variable("TLS");
    public string? Token { get; set; } = Variable("TOKEN");
    public string? WorkerToken { get; set; } = Variable("WORKER_TOKEN");
    /// <summary>Of one call, including its retries.</summary>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(30);
    /// <summary>How many jobs run at once, in all queues together.</summary>
    public int WorkerCount { get; set; } = 20;
    public TimeSpan Lease { get; set; } = TimeSpan.FromSeconds(15);
    /// <summary>How long a shutdown waits. Jobs are canceled halfway. Keep it below the host's ShutdownTimeout.</summary>
    public TimeSpan Drain { get; set; } = TimeSpan.FromSeconds(25);
    /// <summary>For inputs and results. Without IncludeFields, a tuple would arrive empty.</summary>
    public JsonSerializerOptions Json { get; set; } = new(JsonSerializerDefaults.Web) { IncludeFields = true, MaxDepth = 256 };

    private static string? Variable(string name) => Environment.GetEnvironmentVariable("FANFOLD_" + name) is { Length: > 0 } value ? value.Trim() : null;
}

/// <summary>A failed call. Its code is one of the API's, HTTP, JOB_FAILED or JOB_CANCELED.</summary>
public sealed class FanfoldException(string code, string message, Exception? inner = null) : Exception(message, inner)
{
    public string Code { get; } = code;
    internal bool Transient => Code is "NO_LEADER" or "NOT_LEADER" or "OUTCOME_UNKNOWN" or "OVERLOADED";
}

/// <summary>A handler's error that other languages can recognize by its Type, or that is not retried.</summary>
public sealed class JobException(string message, Exception? inner = null) : Exception(message, inner)
{
    public bool Permanent { get; init; }
    public string? Type { get; init; }
    public JsonElement? Details { get; init; }
}

public enum StopReason { None, Timeout, Canceled, Shutdown, Lost }

/// <summary>One attempt. Key is its idempotency key, which is the same in every attempt.</summary>
public sealed class JobContext(string job, string key, int attempt, IReadOnlyDictionary<string, string> headers)
{
    private readonly CancellationTokenSource source = new();
    private int reason;

    public string Job => job;
    public string Key => key;
    public int Attempt => attempt;
    public IReadOnlyDictionary<string, string> Headers => headers;
    public StopReason Stopped => (StopReason)Volatile.Read(ref reason);
    /// <summary>Stop by throwing: a handler that returns has succeeded.</summary>
    public CancellationToken Cancellation => source.Token;

    internal void Stop(StopReason why)
    {
        if (Interlocked.CompareExchange(ref reason, (int)why, 0) == 0) _ = source.CancelAsync();
    }
}

public static class FanfoldServices
{
    /// <summary>Registers FanfoldClient.</summary>
    public static IServiceCollection AddFanfold(this IServiceCollection services, Action<FanfoldOptions>? configure = null)
    {
        var options = new FanfoldOptions();
        configure?.Invoke(options);
        return services.AddSingleton(options).AddSingleton<FanfoldClient>();
    }

    /// <summary>Runs the jobs of a type in this process. Each attempt gets TService from a scope of its own.</summary>
    public static IServiceCollection AddJobHandler<TService, TInput, TResult>(
        this IServiceCollection services, JobType<TInput> type, Func<TService, TInput, JobContext, Task<TResult>> run) where TService : class
    {
        services.TryAddScoped<TService>();
        return services.AddHostedService<Worker>().AddSingleton(new Handler(type.Name, type.Queue, async (scope, input, context) =>
        {
            var json = scope.GetRequiredService<FanfoldOptions>().Json;
            return JsonSerializer.SerializeToUtf8Bytes(await run(scope.GetRequiredService<TService>(), input.Deserialize<TInput>(json)!, context), json);
        }));
    }

    /// <summary>The same, for a handler without a result.</summary>
    public static IServiceCollection AddJobHandler<TService, TInput>(
        this IServiceCollection services, JobType<TInput> type, Func<TService, TInput, JobContext, Task> run) where TService : class =>
        services.AddJobHandler<TService, TInput, object?>(type, async (service, input, context) =>
        {
            await run(service, input, context);
            return null;
        });
}

/// <summary>It is thread-safe, and repeats failed calls without creating duplicates.</summary>
public sealed class FanfoldClient(FanfoldOptions options, ILogger<FanfoldClient>? logger = null) : IDisposable
{
    private readonly Connection nodes = new(options, options.Token ?? options.WorkerToken);
    private readonly ConcurrentDictionary<string, bool> noted = new();

    /// <summary>Returns the job's ID once it is durable. For a day, the same key returns the same job.</summary>
    public async Task<string> EnqueueAsync<T>(JobType<T> type, T input, TimeSpan delay = default, string? key = null, CancellationToken cancel = default)
    {
        var response = await SendAsync("/v1/jobs", new
        {
            options.Namespace,
            task = type.Name,
            type.Queue,
            input = JsonSerializer.SerializeToElement(input, options.Json),
            key = string.IsNullOrEmpty(key) ? Guid.NewGuid().ToString() : key,
            delayMs = Connection.Millis(delay),
            maxAttempts = type.Attempts,
            timeoutMs = Connection.Millis(type.Timeout),
        }, cancel);
        foreach (var note in response.TryGetProperty("notes", out var notes) ? notes.Deserialize<string[]>()! : [])
        {
            if (noted.Count < 1000 && noted.TryAdd(note, true)) logger?.LogWarning("{Note}", note); // why no worker can run it yet
        }
        return response.GetProperty("id").GetString()!;
    }

    /// <summary>Creates or updates a recurring job, by default in UTC. It needs the role operate.</summary>
    public Task AddOrUpdateRecurringAsync<T>(string name, JobType<T> type, T input, string cron, TimeZoneInfo? timeZone = null, CancellationToken cancel = default)
    {
        var zone = timeZone is { HasIanaId: false } && TimeZoneInfo.TryConvertWindowsIdToIanaId(timeZone.Id, out var iana) ? iana : timeZone?.Id;
        var ofStep = new { type.Queue, timeout_ms = Connection.Millis(type.Timeout), retry = new { max_attempts = type.Attempts } };
        var step = new { type.Name, kind = "task", task = type.Name, input = new { op = "input" }, options = ofStep };
        var graph = Connection.Encode(new { v = 1, type.Name, steps = new[] { step }, output = new { op = "step", step = type.Name } });
        var inline = JsonSerializer.SerializeToUtf8Bytes(input, options.Json);
        return CallAsync("SetSchedule", new { schedule = new { options.Namespace, name, cron, zone, graph, input = new { inline } } }, cancel);
    }

    public async Task RemoveRecurringAsync(string name, CancellationToken cancel = default)
    {
        try
        {
            await CallAsync("DeleteSchedule", new { options.Namespace, name }, cancel);
        }
        catch (FanfoldException e) when (e.Code == "NOT_FOUND") { }
    }

    public Task CancelAsync(string id, CancellationToken cancel = default) => CallAsync("CancelJob", new { options.Namespace, id }, cancel);

    /// <summary>Waits for a job. With JOB_FAILED, the inner exception is a JobException.</summary>
    public async Task<T?> ResultAsync<T>(string id, CancellationToken cancel = default)
    {
        var path = $"/v1/jobs/{Uri.EscapeDataString(id)}/result?waitMs=2000&namespace={Uri.EscapeDataString(options.Namespace)}";
        while (true)
        {
            if (await SendAsync(path, null, cancel) is { ValueKind: not JsonValueKind.Undefined } result) return result.Deserialize<T>(options.Json);
        }
    }

    /// <summary>Calls any unary method of the API. The request must name any namespace but the default.</summary>
    public Task<JsonElement> CallAsync(string method, object request, CancellationToken cancel = default) =>
        SendAsync("/fanfold.v1.Fanfold/" + Uri.EscapeDataString(method), request, cancel);

    public void Dispose() => nodes.Dispose();

    private Task<JsonElement> SendAsync(string path, object? request, CancellationToken cancel) => nodes.SendAsync(path, request, options.Timeout, cancel);
}

// Sends requests to one node, and moves to the next when that fails. A follower forwards them.
internal sealed class Connection : IDisposable
{
    // The depth is above the cluster's limit, so that one job's input cannot spoil a whole poll.
    internal static readonly JsonSerializerOptions Wire = new() { PropertyNamingPolicy = JsonNamingPolicy.CamelCase, MaxDepth = 10_100 };
    private readonly HttpClient http;
    private readonly string[] nodes;
    private int current;

    internal Connection(FanfoldOptions options, string? token)
    {
        var scheme = options.Certificates is null ? "http://" : "https://";
        nodes = [.. options.Address.Split(',', StringSplitOptions.TrimEntries).Select(a => (a.Contains("://") ? a : scheme + a).TrimEnd('/'))];
        var handler = new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false, ConnectTimeout = TimeSpan.FromSeconds(3) };
        if (options.Certificates is { } directory) handler.SslOptions = ReadCertificates(directory);
        http = new HttpClient(handler);
        http.DefaultRequestHeaders.Add("Idempotency-Key", Guid.NewGuid().ToString()); // a repeated first poll finds its session by it
        if (token is not null) http.DefaultRequestHeaders.Authorization = new("Bearer", token);
    }

    internal static long Millis(TimeSpan span) => (long)Math.Max(0, Math.Ceiling(span.TotalMilliseconds));

    internal static byte[] Encode(object value) => JsonSerializer.SerializeToUtf8Bytes(value, Wire);

    // Uses GET without a request. The response is undefined for the status 202.
    internal async Task<JsonElement> SendAsync(string path, object? request, TimeSpan retryFor, CancellationToken cancel)
    {
        var (body, began) = (request is null ? null : Encode(request), Environment.TickCount64);
        for (var tries = 0; ; tries++)
        {
            var node = Volatile.Read(ref current);
            try
            {
                return await TryAsync(nodes[node] + path, body, cancel);
            }
            catch (FanfoldException e) when (e.Transient)
            {
                Interlocked.CompareExchange(ref current, (node + 1) % nodes.Length, node);
                if (Environment.TickCount64 - began >= retryFor.TotalMilliseconds) throw new FanfoldException("OUTCOME_UNKNOWN", e.Message, e);
                await Task.Delay(20 * Math.Min(tries, 25), cancel);
            }
        }
    }

    public void Dispose() => http.Dispose();

    private async Task<JsonElement> TryAsync(string url, byte[]? body, CancellationToken cancel)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        limit.CancelAfter(5000 + (body?.Length ?? 0) / 1000);
        using var request = new HttpRequestMessage(body is null ? HttpMethod.Get : HttpMethod.Post, url);
        if (body is not null) request.Content = new ByteArrayContent(body) { Headers = { ContentType = new("application/json") } };
        try
        {
            using var response = await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, limit.Token);
            limit.CancelAfter(60_000); // the body may be large
            var bytes = await response.Content.ReadAsByteArrayAsync(limit.Token);
            var isJson = response.Content.Headers.ContentType?.MediaType == "application/json";
            var json = JsonSerializer.Deserialize<JsonElement>(isJson ? bytes : "{}"u8, Wire);
            return (int)response.StatusCode switch { 200 when isJson => json, 202 => default, var status => throw ErrorOf(status, json) };
        }
        catch (Exception e) when (e is HttpRequestException or IOException or JsonException or OperationCanceledException && !cancel.IsCancellationRequested)
        {
            throw new FanfoldException("OUTCOME_UNKNOWN", $"{url}: {e.GetBaseException().Message}", e);
        }
    }

    private static FanfoldException ErrorOf(int status, JsonElement info)
    {
        string Text(string name) => info.TryGetProperty(name, out var value) ? value.ToString() : "";
        var detailed = info.TryGetProperty("details", out var details);
        if (status == 422)
        {
            var error = new JobException(Text("message")) { Type = Text("type"), Details = detailed ? details : null };
            return new(Text("code") == "CANCELED" ? "JOB_CANCELED" : "JOB_FAILED", error.Message, error);
        }
        if (details.ValueKind == JsonValueKind.Array && details.GetArrayLength() > 0 && details[0].TryGetProperty("debug", out var wrapped)) info = wrapped;
        if (Text("code") is [>= 'A' and <= 'Z', ..] code) return new(code, Text("message"));
        return new(status is 408 or 429 or 500 or > 501 ? "OUTCOME_UNKNOWN" : "HTTP", $"HTTP {status} {Text("message")}");
    }

    private static SslClientAuthenticationOptions ReadCertificates(string directory)
    {
        var policy = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck };
        policy.CustomTrustStore.ImportFromPemFile(Path.Combine(directory, "ca.crt"));
        var tls = new SslClientAuthenticationOptions { CertificateChainPolicy = policy };
        if (Path.Combine(directory, "tls.crt") is var file && !File.Exists(file)) return tls;
        using var pair = X509Certificate2.CreateFromPemFile(file, Path.Combine(directory, "tls.key"));
        var own = X509CertificateLoader.LoadPkcs12(pair.Export(X509ContentType.Pkcs12), null); // Windows cannot use a key from PEM
        tls.ClientCertificateContext = SslStreamCertificateContext.Create(own, null, offline: true);
        return tls;
    }
}

internal sealed record Handler(string Name, string Queue, Func<IServiceProvider, JsonElement, JobContext, Task<byte[]>> Run);

// Runs only the registered handlers: nothing in a job names a type or a method.
internal sealed class Worker(FanfoldOptions options, IEnumerable<Handler> registered, IServiceScopeFactory scopes, ILogger<Worker> logger) : BackgroundService
{
    private sealed record Assignment(string Lease, string Task, JsonElement Input, string Job, string Key, int Attempt, long TimeoutMs, bool Exclusive,
        Dictionary<string, string>? Headers);
    private sealed record Polled(string Session, Assignment[] Tasks, string[] Cancel);
    private sealed record Running(JobContext Context, bool Exclusive, long Deadline);

    private readonly Dictionary<string, Handler> handlers = registered.ToDictionary(handler => handler.Name);
    private readonly Connection nodes = new(options, options.WorkerToken ?? options.Token);
    private readonly ConcurrentDictionary<string, Running> held = new(); // by lease, until the report is answered
    private volatile string? session;
    private long leaseUntil, stoppingSince = long.MaxValue;
    private bool outage;

    private static long Now => Environment.TickCount64;
    private long StoppingFor => Now - Volatile.Read(ref stoppingSince);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var ended = new CancellationTokenSource();
        using var watch = new Timer(_ => Watch(), null, 50, 50);
        using var shutdown = stoppingToken.Register(() =>
        {
            Volatile.Write(ref stoppingSince, Now);
            _ = TellAsync("drain");
        });
        try
        {
            while (StoppingFor < 0 || (!held.IsEmpty && StoppingFor < options.Drain.TotalMilliseconds)) await PollAsync(ended.Token);
            // Closing releases the jobs that are left. An exclusive one must end with the process first.
            await TellAsync(held.Values.Any(one => one.Exclusive) ? "stopped" : "close");
        }
        catch (FanfoldException)
        {
            Environment.ExitCode = 1; // the host stops, and would report success
            throw;
        }
        finally
        {
            foreach (var one in held.Values) one.Context.Stop(StopReason.Shutdown);
            await ended.CancelAsync();
            nodes.Dispose();
        }
    }

    // A poll is also a heartbeat.
    private async Task PollAsync(CancellationToken ended)
    {
        var (sent, ttlMs) = (Now, Connection.Millis(options.Lease));
        Polled polled;
        try
        {
            polled = (await nodes.SendAsync("/v1/worker/poll", new
            {
                session,
                options.Namespace,
                worker = $"{Environment.MachineName}-{Environment.ProcessId}",
                tasks = handlers.Keys,
                queues = handlers.Values.Select(handler => handler.Queue).Distinct().ToDictionary(queue => queue, _ => 1),
                slots = options.WorkerCount,
                isolate = true,
                running = held.Keys,
                ttlMs,
                waitMs = StoppingFor < 0 ? Math.Min(2000, ttlMs / 6) : 100, // the lease must outlast two polls
            }, TimeSpan.Zero, ended)).Deserialize<Polled>(Connection.Wire)!;
        }
        catch (FanfoldException e) when (e.Transient)
        {
            if (!outage) logger.LogWarning("Waiting for the cluster: {Reason}", e.Message);
            outage = true;
            await Task.Delay(100, ended);
            return;
        }
        var opened = polled.Session != session;
        (session, outage) = (polled.Session, false);
        Volatile.Write(ref leaseUntil, sent + ttlMs);
        foreach (var lease in polled.Cancel) held.GetValueOrDefault(lease)?.Context.Stop(opened ? StopReason.Lost : StopReason.Canceled);
        foreach (var task in polled.Tasks)
        {
            var context = new JobContext(task.Job, task.Key, task.Attempt, task.Headers ?? []);
            held[task.Lease] = new(context, task.Exclusive, task.TimeoutMs > 0 ? Now + task.TimeoutMs : long.MaxValue);
            // Synchronous handlers on the pool's threads would starve the heartbeats.
            _ = Task.Factory.StartNew(() => RunAsync(polled.Session, task, context, ended), ended, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        }
        if (StoppingFor >= 0 && (opened || polled.Tasks.Length > 0)) await TellAsync("drain");
    }

    private void Watch()
    {
        foreach (var (context, exclusive, deadline) in held.Values)
        {
            if (Now >= deadline) context.Stop(StopReason.Timeout);
            if (StoppingFor > options.Drain.TotalMilliseconds / 2) context.Stop(StopReason.Shutdown);
            // When the lease runs out, other workers may get the jobs. Only exclusive ones must stop.
            if (exclusive && Now > Volatile.Read(ref leaseUntil)) context.Stop(StopReason.Lost);
        }
    }

    private async Task RunAsync(string of, Assignment task, JobContext context, CancellationToken ended)
    {
        Task ReportAsync(object report) =>
            nodes.SendAsync("/v1/worker/report", new { session = of, options.Namespace, reports = new[] { report } }, TimeSpan.MaxValue, ended);
        try
        {
            await ReportAsync(await AttemptAsync(task, context));
        }
        catch (Exception e) when (e is not FanfoldException { Code: "STALE" }) // as for a proxy's size limit; the job would run again at once
        {
            await ReportAsync(new { task.Lease, error = new { message = "the outcome could not be reported: " + e.GetType().Name + ": " + Clip(e.Message) } });
        }
        finally
        {
            held.TryRemove(task.Lease, out _);
        }
    }

    private async Task<object> AttemptAsync(Assignment task, JobContext context)
    {
        try
        {
            await using var scope = scopes.CreateAsyncScope();
            var result = await handlers[task.Task].Run(scope.ServiceProvider, task.Input, context);
            if (result.Length > 64 << 20) throw new JobException("the result exceeds 64 MiB") { Permanent = true };
            return new { task.Lease, result = JsonSerializer.Deserialize<JsonElement>(result, Connection.Wire) };
        }
        catch (Exception e) when (context.Stopped is not (StopReason.None or StopReason.Timeout) && e is not JobException)
        {
            return new { task.Lease, release = true, leaseLost = context.Stopped == StopReason.Lost };
        }
        catch (Exception e)
        {
            logger.LogWarning(e, "Job {Job} ({Task}) failed in attempt {Attempt}", task.Job, task.Task, task.Attempt);
            var own = e as JobException;
            var error = new Dictionary<string, object?>
            {
                ["type"] = context.Stopped == StopReason.Timeout ? "fanfold.Timeout" : own?.Type ?? e.GetType().FullName,
                ["message"] = Clip(e.Message),
                ["stack"] = Clip(e.ToString()),
                ["permanent"] = own?.Permanent ?? false,
            };
            if (own?.Details is { } details) error["details"] = details;
            return new { task.Lease, error };
        }
    }

    private static string Clip(string text) => text[..Math.Min(text.Length, 16_000)];

    private async Task TellAsync(string flag)
    {
        if (session is null) return;
        try
        {
            var request = new Dictionary<string, object> { ["session"] = session, ["namespace"] = options.Namespace, [flag] = true };
            await nodes.SendAsync("/v1/worker/heartbeat", request, TimeSpan.FromSeconds(2), default);
        }
        catch (FanfoldException) { } // the session then expires
    }
}
