// A Fanfold client and hosted worker, for applications that have the generic host, such as those of
// ASP.NET Core. docs/migrate/hangfire.md shows how to use it. The package Fanfold is built from this
// file, which stays self-contained because projects may also copy it.
#nullable enable

using System;
using System.Buffers.Binary;
using System.Buffers.Text;
using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using System.Net.Http;
using System.Net.Security;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using System.Threading;
using System.Threading.Tasks;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Fanfold;

/// <summary>A kind of job.</summary>
public sealed record JobType<TInput>(
    string Name, string Queue = "default", int? Attempts = null, TimeSpan Timeout = default)
{
    /// <summary>They include the first. The default is 25.</summary>
    public int? Attempts { get; init => field = Checked(value); } = Checked(Attempts);
    /// <summary>The job fails instead of running again, even after a crash or a shutdown.</summary>
    public bool AtMostOnce { get; init; }
    /// <summary>From 0, the first, to 9. The default is 5.</summary>
    public int? Priority { get; init; }

    // In Hangfire, 0 means that the job is not retried.
    private static int? Checked(int? attempts) => attempts is null or > 0
        ? attempts
        : throw new FanfoldException("INVALID", "Attempts include the first: pass 1 for a job without retries");
}

/// <summary>What a recurring job does when a run is due and the previous one is unfinished.</summary>
public enum ScheduleOverlap { Skip, Allow, QueueOne, CancelOld }

public sealed class FanfoldOptions
{
    /// <summary>The nodes, as HOST:PORT or URLs, separated by commas. With a token, HOST:PORT means TLS, except on loopback.</summary>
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
    /// <summary>The queues to serve, in strict order. If empty, those of all handlers take turns.</summary>
    public string[] Queues { get; set; } = [];
    /// <summary>How long the worker keeps its jobs without a heartbeat: 1 s to 10 min.</summary>
    public TimeSpan Lease { get; set; } = TimeSpan.FromSeconds(15);
    /// <summary>
    /// How long a shutdown waits. Jobs are canceled 5 s before its end, but not before half of it.
    /// Keep it below the host's ShutdownTimeout.
    /// </summary>
    public TimeSpan Drain { get; set; } = TimeSpan.FromSeconds(25);
    /// <summary>For inputs and results. Without IncludeFields, a tuple would arrive empty.</summary>
    public JsonSerializerOptions Json { get; set; } = new(JsonSerializerDefaults.Web) { IncludeFields = true, MaxDepth = 256 };

    private static string? Variable(string name) => Environment.GetEnvironmentVariable("FANFOLD_" + name) is { Length: > 0 } value ? value.Trim() : null;
}

/// <summary>A failed call. Its code is one of the API's, HTTP, JOB_FAILED or JOB_CANCELED.</summary>
public sealed class FanfoldException(string code, string message, Exception? inner = null) : Exception(message, inner)
{
    public string Code { get; } = code;
    /// <summary>With OUTCOME_UNKNOWN from EnqueueAsync: the key with which to repeat the call.</summary>
    public string? JobKey { get; internal init; }
    internal bool Transient => Code is "NO_LEADER" or "NOT_LEADER" or "OUTCOME_UNKNOWN" or "OVERLOADED";
    internal bool Denied => Code is "UNAUTHENTICATED" or "FORBIDDEN";
    // For a wait: a proxy has responded. Its JSON can have a code too, but not the one that a node has for the status.
    internal bool RouteLost => !Transient &&
        (Code == "HTTP" || Status >= 502 || (Status is 401 or 403 or 404 && !Denied && Code != "NOT_FOUND"));
    // For a worker's requests: it is none of a node's rejections. A proxy's JSON can have a code too.
    internal bool FromProxy => Status is 404 or >= 502 || Code == "HTTP" ||
        (Status != 409 && Code is not ("INVALID" or "UNAUTHENTICATED" or "FORBIDDEN" or "TOO_LARGE" or "INTERNAL"));
    internal int Status { get; init; }
    internal bool AfterUnknownTry { get; set; }
}

/// <summary>A handler's error that has a Type for other languages, or that decides about its retry.</summary>
public sealed class JobException(string message, Exception? inner = null) : Exception(message, inner)
{
    public bool Permanent { get => field || NoEffect; init; }
    /// <summary>
    /// Implies Permanent, and states that the attempt was cleanly rejected and has changed nothing.
    /// At a task's only attempt, that skips its compensation.
    /// </summary>
    public bool NoEffect { get; init; }
    /// <summary>The delay before the next attempt, in place of the backoff.</summary>
    public TimeSpan? RetryAfter { get; init; }
    public string? Type { get; init; }
    public JsonElement? Details { get; init; }
}

public enum StopReason { None, Timeout, Canceled, Shutdown, Lost }

/// <summary>One attempt. Key is its idempotency key, which is the same in every attempt.</summary>
public sealed class JobContext(string job, string key, int attempt, IReadOnlyDictionary<string, string> headers)
{
    private readonly CancellationTokenSource source = new();
    private int reason;
    private ProgressReport? latest, unsent;

    public string Job => job;
    public string Key => key;
    public int Attempt => attempt;
    public IReadOnlyDictionary<string, string> Headers => headers;
    public StopReason Stopped
    {
        get
        {
            var why = (StopReason)Volatile.Read(ref reason);
            if (why != StopReason.None) MayHaveSeenStop = true;
            return why;
        }
    }

    /// <summary>A handler that has read it cannot succeed once it is canceled.</summary>
    public CancellationToken Cancellation
    {
        get
        {
            MayHaveSeenStop = true;
            return source.Token;
        }
    }

    internal bool MayHaveSeenStop { get; private set; }
    // The attempt whose handler has started the current code. That code may outlive the attempt.
    internal static AsyncLocal<JobContext?> Current { get; } = new();
    internal bool Ended { get; set; }

    /// <summary>Reports progress. It may be called at any rate: the worker sends the latest once a second.</summary>
    public void Progress(long done, long total = 0, string? note = null)
    {
        var clipped = note is { Length: > 255 } ? note[..255] : note;
        latest = new(Math.Max(done, 0), Math.Max(total, 0), clipped);
        Volatile.Write(ref unsent, latest);
    }

    // Has the latest progress sent again, which restarts a heartbeat timeout.
    internal void RepeatProgress() => Volatile.Write(ref unsent, latest ?? new(0, 0, null));

    internal sealed record ProgressReport(long Done, long Total, string? Note);

    internal ProgressReport? Unsent => Volatile.Read(ref unsent);

    internal void MarkSent(ProgressReport report) => Interlocked.CompareExchange(ref unsent, null, report);

    internal void Stop(StopReason why)
    {
        if (Interlocked.CompareExchange(ref reason, (int)why, 0) == 0) _ = source.CancelAsync();
    }
}

public static class FanfoldServices
{
    /// <summary>Registers FanfoldClient. Each call changes the same options.</summary>
    public static IServiceCollection AddFanfold(this IServiceCollection services, Action<FanfoldOptions>? configure = null)
    {
        var registered = services.Select(service => service.ImplementationInstance).OfType<FanfoldOptions>();
        var options = registered.LastOrDefault() ?? new();
        configure?.Invoke(options);
        services.TryAddSingleton(options);
        services.TryAddSingleton<FanfoldClient>();
        return services;
    }

    /// <summary>Runs the jobs of a type in this process. Each attempt gets TService from a scope of its own.</summary>
    public static IServiceCollection AddJobHandler<TService, TInput, TResult>(
        this IServiceCollection services, JobType<TInput> type, Func<TService, TInput, JobContext, Task<TResult>> run) where TService : class
    {
        // The container cannot create an interface or an abstract class, and would reject it at startup.
        if (!typeof(TService).IsAbstract) services.TryAddScoped<TService>();
        static TInput Decode(ValueCodec values, JsonElement input)
        {
            try
            {
                return values.Read<TInput>(input)!;
            }
            catch (Exception e) // the handler is not called, and every attempt would get the same input
            {
                throw new JobException(e.Message, e) { NoEffect = true, Type = e.GetType().FullName };
            }
        }
        async Task<byte[]> RunAsync(IServiceProvider scope, ValueCodec values, JsonElement input, JobContext context)
        {
            var result = await run(scope.GetRequiredService<TService>(), Decode(values, input), context);
            try
            {
                return values.Write(result);
            }
            catch (Exception e) // the work is done, and another attempt would only repeat it
            {
                throw new JobException("the result cannot be serialized: " + e.Message, e) { Permanent = true };
            }
        }
        return services.AddHostedService<Worker>().AddSingleton(new Handler(type.Name, type.Queue, RunAsync));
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
    private const string Never = "0 0 31 2 *"; // Hangfire's Cron.Never()
    private readonly Connection nodes = new(options, options.Token ?? options.WorkerToken);
    private readonly WarningLog warnings = new(logger);
    private readonly ValueCodec values = new(options);

    /// <summary>Returns the job's ID once it is durable. For a day, the same key returns the same job.</summary>
    public async Task<string> EnqueueAsync<T>(JobType<T> type, T input, TimeSpan delay = default, string? key = null, CancellationToken cancel = default)
    {
        if (key == "") throw new FanfoldException("INVALID", "the key is empty: pass null for a job without one");
        key ??= Guid.NewGuid().ToString();
        var request = new Dictionary<string, object>
        {
            ["namespace"] = options.Namespace,
            ["task"] = type.Name,
            ["queue"] = type.Queue,
            ["input"] = Connection.Decode(values.Write(input)),
            ["key"] = key,
            ["delayMs"] = Connection.Millis(delay),
            ["maxAttempts"] = type.Attempts ?? 0,
            ["atMostOnce"] = type.AtMostOnce,
            ["timeoutMs"] = Connection.Millis(type.Timeout),
        };
        if (type.Priority is { } priority) request["priority"] = priority;
        var response = await SubmitAsync(key, request, cancel);
        foreach (var note in response.TryGetProperty("notes", out var notes) ? notes.Deserialize<string[]>()! : [])
        {
            warnings.Once(note); // why no worker can run it yet
        }
        return response.GetProperty("id").GetString()!;
    }

    /// <summary>Creates or updates a recurring job, by default in UTC. It needs the role operate.</summary>
    public Task AddOrUpdateRecurringAsync<T>(
        string name, JobType<T> type, T input, string cron, TimeZoneInfo? timeZone = null,
        CancellationToken cancel = default, ScheduleOverlap overlap = ScheduleOverlap.Skip)
    {
        if (type.Priority is < 0 or > 9) throw new FanfoldException("INVALID", "Priority must be from 0 to 9");
        var zone = timeZone is { HasIanaId: false } && TimeZoneInfo.TryConvertWindowsIdToIanaId(timeZone.Id, out var iana) ? iana : timeZone?.Id;
        var fields = cron.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (fields is [.., [not ('*' or '?'), ..], _, [not ('*' or '?'), ..]])
        {
            warnings.Once($"The recurring job {name} runs when either day field matches. Hangfire requires both.");
        }
        var ofStep = new Dictionary<string, object>
        {
            ["queue"] = type.Queue,
            ["timeout_ms"] = Connection.Millis(type.Timeout),
            ["retry"] = new { max_attempts = type.Attempts ?? 0 },
        };
        if (type.AtMostOnce) ofStep["at_most_once"] = true;
        var step = new { type.Name, kind = "task", task = type.Name, input = new { op = "input" }, options = ofStep };
        var graph = Connection.Encode(new { v = 1, type.Name, steps = new[] { step }, output = new { op = "step", step = type.Name } });
        var schedule = new
        {
            name,
            // The cluster rejects a date that does not exist. A schedule that has ended has no runs
            // either, and can still be triggered.
            cron = cron == Never ? "@yearly" : cron,
            endMs = cron == Never ? 1 : 0,
            zone,
            overlap = JsonNamingPolicy.SnakeCaseUpper.ConvertName(overlap.ToString()),
            graph,
            options = new { priority = type.Priority + 1 }, // the full API counts from 1
            input = new { inline = values.Write(input) },
        };
        return CallAsync("SetSchedule", new { schedule }, cancel);
    }

    public async Task RemoveRecurringAsync(string name, CancellationToken cancel = default)
    {
        try
        {
            await CallAsync("DeleteSchedule", new { name }, cancel);
        }
        catch (FanfoldException e) when (e.Code == "NOT_FOUND") { }
    }

    public async Task CancelAsync(string id, CancellationToken cancel = default)
    {
        var response = await CallAsync("CancelJob", new { id }, cancel);
        if (response.TryGetProperty("state", out var state) && state.GetString() is "SUCCESS" or "FAILURE")
        {
            logger?.LogWarning("Canceling the job {Job} has no effect: it has ended with {State}", id, state);
        }
    }

    /// <summary>Waits for a job. With JOB_FAILED, the inner exception is a JobException.</summary>
    public async Task<T?> ResultAsync<T>(string id, CancellationToken cancel = default)
    {
        var path = $"/v1/jobs/{Uri.EscapeDataString(id)}/result?waitMs=2000&namespace={Uri.EscapeDataString(options.Namespace)}";
        while (true)
        {
            try
            {
                var result = await SendAsync(path, null, cancel);
                if (result.ValueKind != JsonValueKind.Undefined) return values.Read<T>(result);
            }
            catch (FanfoldException e) when (e.Denied || (e.RouteLost && nodes.Reached))
            {
                await OutlastAsync(id, e, cancel);
            }
        }
    }

    /// <summary>Calls any unary method of the API, in the client's namespace unless the request names one.</summary>
    public Task<JsonElement> CallAsync(string method, object request, CancellationToken cancel = default) =>
        SendAsync("/fanfold.v1.Fanfold/" + Uri.EscapeDataString(method), InNamespace(method, request), cancel);

    // Most requests have a namespace of their own. These have it in a member, or not at all.
    private JsonNode? InNamespace(string method, object request)
    {
        var whole = JsonSerializer.SerializeToNode(request, Connection.Wire);
        var part = method switch
        {
            "SubmitJobs" => whole?["jobs"],
            "SetSchedule" => whole?["schedule"],
            "PollWork" => whole?["hello"],
            "SetLimit" or "DeleteLimit" => whole?["limit"],
            "SetWebhook" or "ChangeWebhook" or "GetQueue" or "SetQueue" or "PauseQueue" or "ResumeQueue"
                or "DrainQueue" or "UndrainQueue" or "PurgeQueue" or "DeleteQueue" => whole?["name"],
            "PutChunk" or "SaveTask" or "TellJob" or "AppendStream" or "SetBudget" or "GetBudget" or "ClusterStatus"
                or "AddNode" or "RemoveNode" or "TransferLeadership" or "FinishUpgrade" or "HashState" or "NodeHash"
                or "CreateToken" or "ListTokens" or "DeleteToken" or "SetNamespace" or "GetNamespace"
                or "ListNamespaces" or "DeleteNamespace" or "ResumeCluster" => null,
            _ => whole,
        };
        IEnumerable<JsonNode?> messages = part is JsonArray list ? list : new[] { part };
        foreach (var message in messages.OfType<JsonObject>()) message["namespace"] ??= options.Namespace;
        return whole;
    }

    public void Dispose() => nodes.Dispose();

    // Pauses after a rejected token or a proxy's error, or throws what ends the wait. A handler
    // outlasts both, because its retry would enqueue the job a second time.
    private Task OutlastAsync(string id, FanfoldException error, CancellationToken cancel)
    {
        if (JobContext.Current.Value is { Ended: false } attempt)
        {
            if (attempt.Stopped != StopReason.None) throw new OperationCanceledException(error.Message, error);
        }
        else if (error.Denied)
        {
            var advice = $"job {id} continues, so do not submit it again, but wait for it with valid credentials";
            throw new FanfoldException(error.Code, $"{error.Message}; {advice}", error) { Status = error.Status };
        }
        warnings.Once($"Still waiting for jobs, which continue: {error.Message}");
        return Task.Delay(TimeSpan.FromSeconds(1), cancel);
    }

    // The node chooses the job's ID, so after a lost response only its key is known.
    private async Task<JsonElement> SubmitAsync(string key, object request, CancellationToken cancel)
    {
        try
        {
            return await SendAsync("/v1/jobs", request, cancel);
        }
        catch (FanfoldException e) when (MayHaveSubmitted(e))
        {
            var advice = $"the job may exist: to avoid a second one, enqueue it again with key: \"{key}\"";
            var cause = e.InnerException ?? e;
            throw new FanfoldException("OUTCOME_UNKNOWN", $"{e.Message}; {advice}", cause) { JobKey = key };
        }
    }

    // A node looks for the job of an earlier try before it rejects a job, but not before it rejects a token.
    private static bool MayHaveSubmitted(FanfoldException e) => e.AfterUnknownTry
        ? e.Code is not ("INVALID" or "CONFLICT" or "TOO_LARGE" or "OVER_BUDGET" or "QUEUE_DRAINING")
        : e.Code == "OUTCOME_UNKNOWN";

    private Task<JsonElement> SendAsync(string path, object? request, CancellationToken cancel) => nodes.SendAsync(path, request, options.Timeout, cancel);
}

// Logs what would otherwise be repeated for every job.
internal sealed class WarningLog(ILogger? logger)
{
    private const int MaxMessages = 1000;
    private readonly ConcurrentDictionary<string, bool> logged = new();

    internal void Once(string message)
    {
        if (logged.Count < MaxMessages && logged.TryAdd(message, true)) logger?.LogWarning("{Note}", message);
    }
}

// Converts inputs and results, and rejects what System.Text.Json would lose in silence. An error
// names types and members, but no values.
internal sealed class ValueCodec(FanfoldOptions options)
{
    private const int MaxCompared = 1000; // members and items of one value
    private readonly Lazy<JsonSerializerOptions> filling = new(() => WithModifier(options.Json, AddSetters));
    private readonly Lazy<JsonSerializerOptions> strict = new(() =>
        new(WithModifier(options.Json, AddSetters)) { UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow });
    private readonly Lazy<JsonSerializerOptions> complete = new(() => WithModifier(options.Json, RequireMembers));

    private readonly record struct Part(string Path, object? Sent, object? Arrived, JsonElement Json = default);

    internal byte[] Write<T>(T value)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(value, options.Json);
        if (value is null or string or JsonElement || typeof(T) == typeof(object)) return json; // nothing to restore
        List<string> losses;
        try
        {
            var written = Connection.Decode(json);
            losses = [.. Losses(new Part(NameOf(typeof(T)), value, ReadLeniently<T>(written), written))];
        }
        catch (Exception) // the reader may have another type, or another language; if not, it throws too
        {
            return json;
        }
        return losses.Count == 0 ? json : throw new FanfoldException("INVALID", string.Join("; ", losses.Distinct()));
    }

    // An unknown member alone may be one that a newer sender has added. With a missing one, it is a rename.
    internal T? Read<T>(JsonElement json)
    {
        try
        {
            return json.Deserialize<T>(strict.Value);
        }
        catch (Exception e)
        {
            var value = ReadLeniently<T>(json);
            if (e is not JsonException { Path: { } path } || IsComplete<T>(json)) return value;
            var unknown = JsonEncodedText.Encode(path.Split('.')[^1]);
            var why = $"{unknown} is unknown and another member is missing, as after a rename";
            throw new FanfoldException("INVALID", $"{NameOf(typeof(T))}: {why}");
        }
    }

    private bool IsComplete<T>(JsonElement json)
    {
        try
        {
            json.Deserialize<T>(complete.Value);
            return true;
        }
        catch (JsonException)
        {
            return false;
        }
    }

    private T? ReadLeniently<T>(JsonElement json)
    {
        try
        {
            return json.Deserialize<T>(filling.Value);
        }
        catch (Exception) // a get-only collection that cannot be filled must not fail the job
        {
            return json.Deserialize<T>(options.Json);
        }
    }

    // It goes breadth first, so that one long list does not use up the limit before its neighbors.
    private IEnumerable<string> Losses(Part whole)
    {
        List<Part> parts = [whole];
        for (var i = 0; i < parts.Count; i++)
        {
            if (ChangeOf(parts[i]) is { } how) yield return $"{parts[i].Path} does not survive serialization: {how}";
            else parts.AddRange(PartsOf(parts[i]).Take(MaxCompared - parts.Count));
        }
    }

    private string? ChangeOf(Part part)
    {
        const string Differs = "it arrives with another value; a property needs a public setter or [JsonInclude]";
        var (_, sent, arrived, json) = part;
        if (sent is null || arrived is null) return sent == arrived ? null : Differs;
        var kind = filling.Value.GetTypeInfo(arrived.GetType()).Kind;
        if (kind is JsonTypeInfoKind.Enumerable or JsonTypeInfoKind.Dictionary)
        {
            var count = json.ValueKind == JsonValueKind.Array ? json.GetArrayLength() : ItemsOf(sent)?.Count();
            return count - (arrived as IEnumerable)?.Cast<object?>().Count() is null or 0 ? null : Differs;
        }
        if (sent.GetType() != arrived.GetType() && (kind == JsonTypeInfoKind.Object || arrived is JsonElement))
        {
            return $"{NameOf(sent.GetType())} arrives as {NameOf(arrived.GetType())}";
        }
        return kind == JsonTypeInfoKind.Object || SameJson(sent, arrived, options.Json) ? null : Differs;
    }

    private IEnumerable<Part> PartsOf(Part part)
    {
        if (part is not (var path, { } sent, { } arrived, var json)) return [];
        var contract = filling.Value.GetTypeInfo(arrived.GetType());
        return contract.Kind switch
        {
            JsonTypeInfoKind.Object =>
                from member in contract.Properties
                where member.Get is not null && !member.IsExtensionData
                let name = (member.AttributeProvider as MemberInfo)?.Name ?? member.Name
                let written = member.CustomConverter is null ? Connection.Member(json, member.Name) : null
                let inner = new Part($"{path}.{name}", member.Get!(sent), member.Get(arrived), written ?? default)
                // A getter that reads the clock differs even from itself.
                where inner.Sent is not (ValueType or string) || inner.Sent.Equals(member.Get!(sent))
                select inner,
            JsonTypeInfoKind.Dictionary when sent is IDictionary before && arrived is IDictionary after =>
                before.Keys.Cast<object>().Select(key => new Part(path + "[]", before[key], after[key])),
            JsonTypeInfoKind.Enumerable when ItemsOf(sent) is { } before && ItemsOf(arrived) is { } after =>
                before.Zip(after, (one, other) => new Part(path + "[]", one, other)),
            _ => [],
        };
    }

    // It is null for a lazy sequence, such as a query, which must not run a second time.
    private static IEnumerable<object?>? ItemsOf(object value) =>
        value is ICollection || (value is not IEnumerator && ItemType(value.GetType()) is not null)
            ? ((IEnumerable)value).Cast<object?>()
            : null;

    // Returns the T of an ICollection<T>.
    private static Type? ItemType(Type type) => type.GetInterfaces().Append(type)
        .FirstOrDefault(one => one.IsGenericType && one.GetGenericTypeDefinition() == typeof(ICollection<>))
        ?.GenericTypeArguments[0];

    private static string NameOf(Type type) => type.IsGenericType
        ? $"{type.Name.Split('`')[0]}<{string.Join(", ", type.GenericTypeArguments.Select(NameOf))}>"
        : type.Name;

    private static bool SameJson<T>(T one, T other, JsonSerializerOptions json) =>
        Equals(one, other) || JsonSerializer.Serialize(one, json) == JsonSerializer.Serialize(other, json);

    private static JsonSerializerOptions WithModifier(JsonSerializerOptions json, Action<JsonTypeInfo> modifier) =>
        new(json)
        {
            TypeInfoResolver = (json.TypeInfoResolver ?? new DefaultJsonTypeInfoResolver()).WithAddedModifier(modifier),
        };

    // A member is optional if it is nullable, or a constructor parameter with a default.
    private static void RequireMembers(JsonTypeInfo contract)
    {
        foreach (var member in contract.Properties.Where(member => !member.IsExtensionData))
        {
            member.IsRequired |= member.AssociatedParameter is { } parameter
                ? !parameter.HasDefaultValue && !parameter.IsNullable
                : member.Set is not null && !member.IsSetNullable;
        }
    }

    // Gives get-only collections a setter that replaces their items. JsonObjectCreationHandling.Populate
    // would append to the items of an initializer, and does not work with constructor parameters.
    private static void AddSetters(JsonTypeInfo contract)
    {
        foreach (var member in contract.Properties)
        {
            if (member is not { Get: not null, Set: null, IsExtensionData: false }) continue;
            if (FieldOf(member) is not { FieldType: var type } field || ItemType(type) is not { } item) continue;
            if (!type.IsInterface && type.GetConstructor([]) is null) continue; // such as a read-only view
            var replace = typeof(ValueCodec)
                .GetMethod(nameof(Replacement), BindingFlags.NonPublic | BindingFlags.Static)!
                .MakeGenericMethod(item)
                .CreateDelegate<Func<object?, object?, JsonSerializerOptions, object?>>();
            var json = contract.Options;
            member.Set = (owner, items) => field.SetValue(owner, replace(field.GetValue(owner), items, json));
        }
    }

    // It is null for a getter with a body, which may return the collection of another member.
    private static FieldInfo? FieldOf(JsonPropertyInfo member) => member.AttributeProvider switch
    {
        PropertyInfo { GetMethod: { } getter } auto when getter.IsDefined(typeof(CompilerGeneratedAttribute)) =>
            auto.DeclaringType?.GetField(
                $"<{auto.Name}>k__BackingField", BindingFlags.NonPublic | BindingFlags.Instance),
        var other => other as FieldInfo,
    };

    // It never changes the initial collection, which the application may share between objects.
    private static object? Replacement<T>(object? initial, object? items, JsonSerializerOptions json)
    {
        if (initial is not ICollection<T> before || items is not ICollection<T> after) return items;
        if (before.Count == after.Count && SameJson(before, after, json)) return initial;
        var type = initial.GetType();
        var comparer = type.GetProperty("Comparer");
        if (comparer is null || type.GetConstructor([comparer.PropertyType]) is not { } create) return items;
        var copy = (ICollection<T>)create.Invoke([comparer.GetValue(initial)]);
        foreach (var item in after) copy.Add(item);
        return copy;
    }
}

// Sends requests to one node, and moves to the next when that fails. A follower forwards them.
internal sealed class Connection : IDisposable
{
    // A larger report asks first whether it may be sent. Otherwise the worker would read a response 413
    // only after the upload, for which a shutdown may leave no time.
    internal const int UsualBodyLimit = 1 << 20;
    private const string JsonType = "application/json";
    // The depth is above the cluster's limit, so that one job's input cannot spoil a whole poll.
    internal static readonly JsonSerializerOptions Wire = new() { PropertyNamingPolicy = JsonNamingPolicy.CamelCase, MaxDepth = 10_100 };
    private readonly HttpClient http;
    // Opening a connection needs the thread pool, so no other request may take the one of Send.
    private readonly HttpClient reserved;
    private readonly string[] nodes;
    private readonly bool hasOnlyToken;
    private readonly Uplink uplink;
    private volatile bool isExpectRefused; // by a proxy, which then gets large reports unasked
    private int current;

    internal Connection(FanfoldOptions options, string? token)
    {
        nodes = [.. options.Address.Split(',', StringSplitOptions.TrimEntries).Select(a => UrlOf(a, options.Certificates, token))];
        hasOnlyToken = options.Certificates is null && !string.IsNullOrEmpty(token);
        var tls = options.Certificates is { } directory ? ReadCertificates(directory) : new();
        http = NewClient(tls, token);
        reserved = NewClient(tls, token);
        uplink = new(() => Environment.TickCount64, SendProbeAsync);
        // A repeated first poll finds its session by it.
        reserved.DefaultRequestHeaders.Add("Idempotency-Key", Guid.NewGuid().ToString());
    }

    // A request has succeeded, so an error that is not a node's comes from a proxy that may recover.
    internal bool Reached { get; private set; }

    // With a token, no scheme means TLS. A node's rejection would come when the token has crossed the network.
    internal static string UrlOf(string address, string? certificates, string? token)
    {
        if (address.Contains("://")) return address.TrimEnd('/');
        var secure = certificates is not null || (!string.IsNullOrEmpty(token) && !IsLoopback(address));
        return (secure ? "https://" : "http://") + address.TrimEnd('/');
    }

    // Names are not resolved, because DNS may give another answer when the client connects.
    private static bool IsLoopback(string address) => Uri.TryCreate("http://" + address, UriKind.Absolute, out var url) && url.IsLoopback;

    internal static long Millis(TimeSpan span) => (long)Math.Max(0, Math.Ceiling(span.TotalMilliseconds));

    internal static byte[] Encode(object value) => JsonSerializer.SerializeToUtf8Bytes(value, Wire);

    internal static JsonElement Decode(ReadOnlySpan<byte> json) => JsonSerializer.Deserialize<JsonElement>(json, Wire);

    // It accepts any JSON, such as a proxy may send.
    internal static JsonElement? Member(JsonElement of, string name) =>
        of.ValueKind == JsonValueKind.Object && of.TryGetProperty(name, out var value) ? value : null;

    internal static FanfoldException NotFromNode() => new("HTTP", "the response is not from a node") { Status = 200 };

    // Makes one try on the caller's thread, which works even if the thread pool is exhausted.
    internal JsonElement Send(string path, object request) =>
        SendAsync(path, request, TimeSpan.Zero, default, blocking: true).GetAwaiter().GetResult();

    // Uses GET without a request. The response is undefined for the status 202.
    internal async Task<JsonElement> SendAsync(
        string path, object? request, TimeSpan retryFor, CancellationToken cancel, bool blocking = false) =>
        await SendBodyAsync(path, request is null ? null : Encode(request), retryFor, cancel, blocking);

    internal async Task<JsonElement> SendBodyAsync(
        string path, byte[]? body, TimeSpan retryFor, CancellationToken cancel, bool blocking = false,
        Func<Task>? beforeRetry = null, bool isResult = false, string? chunkOf = null)
    {
        var began = Environment.TickCount64;
        var unknown = false;
        for (var tries = 0; ; tries++)
        {
            var node = Volatile.Read(ref current);
            try
            {
                var response = await TryAsync(nodes[node] + path, body, blocking, isResult, chunkOf, cancel);
                Reached = true;
                return response;
            }
            catch (FanfoldException e)
            {
                e.AfterUnknownTry = unknown;
                var reason = (e.InnerException as HttpRequestException)?.HttpRequestError;
                var unsent = reason is HttpRequestError.ConnectionError or HttpRequestError.NameResolutionError;
                unknown |= e.Code == "OUTCOME_UNKNOWN" && !unsent;
                var nodeFailed = e.Transient || e.Code == "HTTP" || e.Status >= 502;
                if (nodeFailed) Interlocked.CompareExchange(ref current, (node + 1) % nodes.Length, node);
                if (!e.Transient) throw;
                if (Environment.TickCount64 - began >= retryFor.TotalMilliseconds) throw new FanfoldException("OUTCOME_UNKNOWN", e.Message, e);
                await Task.Delay(20 * Math.Min(tries, 25), cancel);
                if (beforeRetry is not null) await beforeRetry();
            }
        }
    }

    public void Dispose()
    {
        http.Dispose();
        reserved.Dispose();
    }

    private static HttpClient NewClient(SslClientAuthenticationOptions tls, string? token)
    {
        var client = new HttpClient(new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            ConnectTimeout = TimeSpan.FromSeconds(3),
            ResponseDrainTimeout = TimeSpan.Zero, // disposing an unread response closes its connection
            SslOptions = tls,
        });
        client.Timeout = Timeout.InfiniteTimeSpan; // each try has its own
        if (token is not null) client.DefaultRequestHeaders.Authorization = new("Bearer", token);
        return client;
    }

    private static byte[] ReadBody(HttpResponseMessage response, CancellationToken cancel)
    {
        using var source = response.Content.ReadAsStream(cancel);
        using var abort = cancel.Register(source.Dispose); // a blocking read takes no token
        using var body = new MemoryStream();
        source.CopyTo(body);
        return body.ToArray();
    }

    // chunkOf is the namespace of a chunk, whose request has no field for it.
    private async Task<JsonElement> TryAsync(
        string url, byte[]? body, bool blocking, bool isResult, string? chunkOf, CancellationToken cancel)
    {
        var began = Environment.TickCount64;
        var size = body?.Length ?? 0;
        var (allowanceMs, abandoned) = isResult ? uplink.Begin(size) : default;
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancel, abandoned);
        limit.CancelAfter(Uplink.TimeoutMs(size, allowanceMs));
        using var probing = allowanceMs > 0 ? uplink.KeepProbing(size) : null;
        using var request = new HttpRequestMessage(body is null ? HttpMethod.Get : HttpMethod.Post, url);
        var type = url.EndsWith(ValueStream.Path, StringComparison.Ordinal) ? ValueStream.MediaType : JsonType;
        if (body is not null) request.Content = new ByteArrayContent(body) { Headers = { ContentType = new(type) } };
        if (isResult && size > UsualBodyLimit && !isExpectRefused) request.Headers.ExpectContinue = true;
        if (chunkOf is not null) request.Headers.Add("X-Fanfold-Namespace", chunkOf);
        try
        {
            using var response = blocking
                ? reserved.Send(request, HttpCompletionOption.ResponseHeadersRead, limit.Token)
                : await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, limit.Token);
            limit.CancelAfter(60_000); // the body may be large
            if ((int)response.StatusCode == 417) isExpectRefused = true;
            var bytes = blocking
                ? ReadBody(response, limit.Token)
                : await response.Content.ReadAsByteArrayAsync(limit.Token);
            var responseType = response.Content.Headers.ContentType?.MediaType;
            if (responseType == ValueStream.MediaType) return Decode(ValueStream.ValueOf(bytes));
            var isJson = responseType == JsonType;
            var json = Decode(isJson ? bytes : "{}"u8);
            return (int)response.StatusCode switch { 200 when isJson => json, 202 => default, var status => throw ErrorOf(status, json) };
        }
        catch (HttpRequestException e) when (hasOnlyToken && !Reached && e.InnerException is AuthenticationException)
        {
            // The exception does not tell a node without TLS from an unknown CA, except in its translated text.
            var advice = "with a token, TLS is the default: if the nodes use TLS, set FANFOLD_TLS to a directory with their ca.crt; "
                + $"if not, write http://{new Uri(url).Authority} to send the token in clear text";
            throw new FanfoldException("TLS", $"{url}: {e.GetBaseException().Message}; {advice}", e);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or JsonException or OperationCanceledException && !cancel.IsCancellationRequested)
        {
            throw new FanfoldException("OUTCOME_UNKNOWN", $"{url}: {e.GetBaseException().Message}", e);
        }
        finally
        {
            var wasStopped = cancel.IsCancellationRequested || abandoned.IsCancellationRequested;
            if (!wasStopped) uplink.Note(size, began, timedOut: limit.IsCancellationRequested);
        }
    }

    // Returns whether an empty report with that padding is answered.
    internal async Task<bool> SendProbeAsync(byte[] padding, TimeSpan timeout)
    {
        var url = nodes[Volatile.Read(ref current)] + "/v1/worker/report";
        using var limit = new CancellationTokenSource(timeout);
        using var body = new ByteArrayContent([.. padding, .. """{"reports":[]}"""u8]);
        body.Headers.ContentType = new(JsonType);
        try
        {
            using var response = await http.PostAsync(url, body, limit.Token);
            return response.IsSuccessStatusCode;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException or ObjectDisposedException)
        {
            return false;
        }
    }

    private static FanfoldException ErrorOf(int status, JsonElement info)
    {
        string Text(string name) => Member(info, name)?.ToString() ?? "";
        var details = Member(info, "details");
        if (status == 422)
        {
            var error = new JobException(Text("message")) { Type = Text("type"), Details = details };
            return new(Text("code") == "CANCELED" ? "JOB_CANCELED" : "JOB_FAILED", error.Message, error);
        }
        if (details is { ValueKind: JsonValueKind.Array } list) // the full API wraps its errors
        {
            info = Member(list.EnumerateArray().FirstOrDefault(), "debug") ?? info;
        }
        if (Text("code") is [>= 'A' and <= 'Z', ..] code)
        {
            var message = Text("message") is [_, ..] text ? text : $"HTTP {status} {code}";
            return new(code, message) { Status = status };
        }
        var temporary = status is 408 or 429 or 500 or > 501;
        return new(temporary ? "OUTCOME_UNKNOWN" : "HTTP", $"HTTP {status} {Text("message")}") { Status = status };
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

// Lets a worker's reports share one pace of retries. If each retried at its own, they could keep a proxy's
// rate limit exceeded until the lease has ended. Each request that passes lets a few retries through
// at once, so one bad backend delays nothing, and the end of an outage causes no burst.
internal sealed class RetryPace
{
    private const int RetriesPerPass = 4;
    private const int PauseStepMs = 50;
    private const int MaxPauseMs = 3000;
    private readonly SemaphoreSlim turn = new(1), earned = new(0);
    // A report's first retry overtakes the later retries of others, which may never pass. Otherwise the
    // oldest goes first, because its attempt's timeout is the nearest.
    private readonly PriorityQueue<TaskCompletionSource, (bool IsLater, long Order)> waiting = new();
    private long order;
    private int pauseMs;

    internal void Passed()
    {
        // One pass does not show that a rate limit has room again.
        Volatile.Write(ref pauseMs, Volatile.Read(ref pauseMs) / 2);
        if (earned.CurrentCount <= RetriesPerPass) earned.Release(RetriesPerPass);
    }

    internal Task WaitAsync(int earlierRetries, CancellationToken cancel)
    {
        var admitted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (waiting) waiting.Enqueue(admitted, (earlierRetries > 0, ++order));
        _ = AdmitOneAsync();
        return admitted.Task.WaitAsync(cancel);
    }

    private async Task AdmitOneAsync()
    {
        await turn.WaitAsync();
        var wasEarned = await earned.WaitAsync(Volatile.Read(ref pauseMs));
        if (!wasEarned && Volatile.Read(ref pauseMs) < MaxPauseMs) Interlocked.Add(ref pauseMs, PauseStepMs);
        lock (waiting) waiting.Dequeue().SetResult();
        turn.Release();
    }
}

// What a worker has learned about the time that its large requests need. The timeout of a try is short,
// so that a frozen node holds up no result. But on a slow uplink, or one that many uploads share, every
// try of a large request would time out. So once such requests have done nothing else for a while, they
// get more time, for as long as they need it.
//
// Such a stall can also mean that requests are being lost. A long try would then miss the route's recovery,
// and its job could time out and run again. So only a probe can grant that time: a padded request that
// changes nothing must get a late answer. A long try is abandoned if a probe or another try shows that it
// should have passed.
internal sealed class Uplink(Func<long> clock, Func<byte[], TimeSpan, Task<bool>> sendProbe)
{
    private const int LargeRequest = 32 << 10;
    private const int SlowAfterMs = 10_000; // outlasts a failover
    private const int SlowAfterTimeouts = 8; // a proxy hardly chooses one frozen node so often in a row
    private const int MaxAllowanceMs = 120_000; // a node waits no longer for the body of a request
    private const int SlowTryMs = 2000; // a quicker try ends the allowance, and a slower one renews it
    private const int AllowanceLastsMs = 60_000;
    private const int Headroom = 4; // an allowance is this many times what a request has needed
    private const int SlowProbeMs = 3000; // longer than the round trips of a new connection to a distant node
    private const int ProbeTimeoutMs = 60_000;
    private const int ProbePauseMs = 5000;
    private const int ProbeTickMs = 1000; // at which a long try checks whether a probe is due
    private const int QuickProbeMs = 1000; // its time may be all round trips, so a larger probe tells more
    private const int ProbeScale = 8; // a probe can stand for a request that is this many times as large
    private const int LostAfter = 2; // times what the try needs at the speed of a probe
    // The first size passes a full link soon, and the last is below the usual body limit.
    private static readonly int[] ProbeSizes = [LargeRequest, 128 << 10, 512 << 10];
    private readonly Lock guard = new();
    private long timeouts; // in a row
    private long stalledSince; // when the first of them began
    private int stalledSize;
    private int allowanceMs; // 0 unless a probe has granted it
    private long slowUntil = long.MinValue;
    private long nextProbe = long.MinValue; // in a stall
    private long probeSent = long.MinValue; // the latest one during a long try
    private (long Began, long Took, int Size) latestProbe = (long.MinValue, 0, 0); // that was answered
    private CancellationTokenSource longTries = new();

    private bool IsStalled => timeouts >= SlowAfterTimeouts;

    internal static int TimeoutMs(int size, int allowanceMs) => Math.Max(5000, allowanceMs) + size / 1000;

    // Returns the least timeout for a new try, and a token that can end the try sooner.
    internal (int AllowanceMs, CancellationToken Abandoned) Begin(int size)
    {
        lock (guard)
        {
            var applies = size >= LargeRequest && allowanceMs > 0 && clock() <= slowUntil;
            return applies ? (allowanceMs, longTries.Token) : default;
        }
    }

    // Probes the link during a long try, and ends the allowance if the try is lost, until the timer is disposed.
    internal Timer KeepProbing(int size)
    {
        var began = clock();
        var deadline = long.MaxValue;
        void Tick(object? state)
        {
            _ = ProbeIfDueAsync(size);
            lock (guard)
            {
                deadline = Math.Min(deadline, DeadlineOf(size, began));
                if (clock() >= Math.Max(deadline, began + TimeoutMs(size, allowanceMs: 0))) EndAllowance();
            }
        }
        return new(Tick, null, ProbeTickMs, ProbeTickMs);
    }

    // Returns when a try ends unless it is lost. Only a probe that began after the try can tell.
    private long DeadlineOf(int size, long tryBegan)
    {
        var (began, took, probeSize) = latestProbe;
        return began > tryBegan ? began + LostAfter * took * size / probeSize : long.MaxValue;
    }

    // An earlier probe may still be waiting, because it can be lost with the try.
    private async Task ProbeIfDueAsync(int trySize)
    {
        lock (guard)
        {
            if (clock() < probeSent + latestProbe.Took + ProbePauseMs) return; // slow probes must not pile up
            probeSent = clock();
        }
        foreach (var size in ProbeSizes)
        {
            var took = await ProbeAsync(size);
            if (took is null or >= QuickProbeMs || size * ProbeScale >= trySize) return;
        }
    }

    // Records that a try has just ended.
    internal void Note(int size, long began, bool timedOut)
    {
        if (size < LargeRequest && !timedOut) return;
        lock (guard)
        {
            if (size < LargeRequest) timeouts = 0; // so a node is to blame, and not the link
            else if (timedOut) NoteTimeout(size, began);
            else NoteAnswer(size, began);
        }
    }

    private void NoteTimeout(int size, long began)
    {
        if (timeouts == 0) (stalledSince, stalledSize) = (began, size);
        timeouts++;
        var age = clock() - stalledSince;
        var wasSlow = began < slowUntil;
        allowanceMs = wasSlow && allowanceMs > 0 ? (int)Math.Clamp(age, allowanceMs, MaxAllowanceMs) : 0;
        if (wasSlow || (IsStalled && age >= SlowAfterMs)) slowUntil = clock() + AllowanceLastsMs;
        if (IsStalled && allowanceMs == 0 && clock() >= nextProbe) _ = ProbeStallAsync(stalledSize);
    }

    // Sends ever larger probes, until one is late or as large as the stalled request.
    private async Task ProbeStallAsync(int largest)
    {
        nextProbe = clock() + ProbeTimeoutMs;
        foreach (var size in ProbeSizes.Select(size => Math.Min(size, largest)).Distinct())
        {
            if (await ProbeAsync(size) is not { } took) break;
            if (took < SlowProbeMs) continue;
            Grant(size, took);
            break;
        }
        lock (guard) nextProbe = clock() + ProbePauseMs;
    }

    // Returns the duration of one probe, or null if no node has answered it.
    private async Task<long?> ProbeAsync(int size)
    {
        var padding = Random.Shared.GetItems(" \t\r\n"u8, size); // a tunnel would compress spaces
        var began = clock();
        if (!await sendProbe(padding, TimeSpan.FromMilliseconds(ProbeTimeoutMs))) return null;
        var took = clock() - began;
        lock (guard)
        {
            if (began >= latestProbe.Began) latestProbe = (began, took, size);
        }
        return took;
    }

    private void Grant(int probeSize, long took)
    {
        lock (guard)
        {
            // Meanwhile, the stall may have ended, or a node may have turned out to be its cause.
            if (IsStalled) Allow(Project(probeSize, took), MaxAllowanceMs);
        }
    }

    private void NoteAnswer(int size, long began)
    {
        var took = clock() - began;
        var projected = Project(size, took);
        if (projected < SlowTryMs) EndAllowance();
        else if (timeouts > 0 && size < stalledSize / 2) return; // it says little about much larger requests
        else if (took > SlowTryMs && began < slowUntil) Allow(projected, allowanceMs);
        timeouts = 0;
    }

    // Returns what the stalled request would have taken at the speed of another one.
    private long Project(int size, long took) => took * Math.Max(stalledSize / size, 1);

    private void Allow(long neededMs, int mostMs)
    {
        allowanceMs = (int)Math.Min(mostMs, Math.Max(Headroom * neededMs, SlowAfterMs));
        slowUntil = clock() + AllowanceLastsMs;
    }

    private void EndAllowance()
    {
        if (slowUntil == long.MinValue) return;
        slowUntil = long.MinValue;
        _ = longTries.CancelAsync(); // their continuations must not run under the lock
        longTries = new();
    }
}

// The encoding of ReadValue, a streaming call of the Connect protocol. Each message follows a byte of flags
// and its length.
internal static class ValueStream
{
    internal const string Path = "/fanfold.v1.Fanfold/ReadValue";
    internal const string MediaType = "application/connect+json";
    private const int PrefixBytes = 5;

    internal static byte[] Request(object fields)
    {
        var message = Connection.Encode(fields);
        var prefix = new byte[PrefixBytes];
        BinaryPrimitives.WriteInt32BigEndian(prefix.AsSpan(1), message.Length);
        return [.. prefix, .. message];
    }

    // Returns the JSON of the value. After an error in the stream, it is incomplete.
    internal static byte[] ValueOf(ReadOnlySpan<byte> response)
    {
        List<byte> value = [];
        while (response.Length >= PrefixBytes)
        {
            var length = BinaryPrimitives.ReadUInt32BigEndian(response[1..]);
            var end = (int)Math.Min(PrefixBytes + (long)length, response.Length);
            var message = Connection.Decode(response[PrefixBytes..end]);
            value.AddRange(Connection.Member(message, "data")?.GetBytesFromBase64() ?? []);
            response = response[end..];
        }
        return [.. value];
    }
}

// The requests that report a result in chunks, through the full API. That needs the fields of the lease,
// whose encoding is in cluster/internal/httpapi/lease.go.
internal sealed class ChunkedReport(string session, string space, byte[] lease, byte[] result)
{
    private const int ChunkBytes = 256 << 10;
    private const int MaxResultBytes = 64 << 20;
    private const int LeaseBytes = 40;
    private const string Service = "/fanfold.v1.Fanfold/";
    private readonly byte[] blob = RandomNumberGenerator.GetBytes(16);
    private readonly List<byte[]> sums = []; // of the chunks that are stored
    private bool repeated;

    // Whether chunks could deliver the result.
    internal static bool Fit(string lease, JsonElement result) =>
        JsonMarshal.GetRawUtf8Value(result).Length is > ChunkBytes and <= MaxResultBytes &&
        Base64Url.IsValid(lease, out var length) && length == LeaseBytes;

    internal static int StepOf(byte[] lease) => BinaryPrimitives.ReadInt32BigEndian(lease.AsSpan(16));

    // Makes the next request, and returns whether the report is answered. After an error, the next call
    // repeats the request.
    internal async Task<bool> AdvanceAsync(Func<string, byte[], Task<JsonElement>> send)
    {
        var offset = sums.Count * ChunkBytes;
        if (offset >= result.Length) return IsAnswered(await send(Service + "SendWork", EncodeReport()));
        var data = result[offset..Math.Min(offset + ChunkBytes, result.Length)];
        var request = Connection.Encode(new { blob, index = sums.Count, data, result = true });
        var response = await send(Service + "PutChunk", request);
        if (Connection.Member(response, "index") is null) throw Connection.NotFromNode();
        sums.Add(SHA256.HashData(data));
        return false;
    }

    private byte[] EncodeReport()
    {
        var step = StepOf(lease);
        var shard = BinaryPrimitives.ReadUInt64BigEndian(lease.AsSpan(20));
        var index = BinaryPrimitives.ReadUInt64BigEndian(lease.AsSpan(28));
        var pos = BinaryPrimitives.ReadUInt32BigEndian(lease.AsSpan(36));
        var sha256 = SHA256.HashData([.. sums.SelectMany(sum => sum)]);
        var report = new
        {
            fence = new { index, pos },
            task = new { job = lease[..16], step, shard },
            result = new { blob = new { id = blob, size = result.Length, sha256 } },
        };
        return Connection.Encode(new { session, Namespace = space, work = new { reports = new[] { report } } });
    }

    private bool IsAnswered(JsonElement response)
    {
        if (Connection.Member(response, "acks") is not { ValueKind: JsonValueKind.Array } acks)
        {
            throw Connection.NotFromNode();
        }
        var ack = acks.EnumerateArray().FirstOrDefault();
        var code = Connection.Member(ack, "code")?.ToString() ?? "";
        var accepted = Connection.Member(ack, "accepted") is { ValueKind: JsonValueKind.True };
        if (accepted || code is "STALE" or "CANCELED") return true;
        if (code == "NOT_FOUND" && !repeated) // the cluster keeps chunks for an hour
        {
            repeated = true;
            sums.Clear();
        }
        throw new FanfoldException(code, Connection.Member(ack, "message")?.ToString() ?? code);
    }
}

// The outcome of a request with reports. There is no error if a node has answered, even that the
// session has ended, or if the worker has ended.
internal readonly record struct Posted(bool Accepted, int Bytes, Exception? Error);

// Decides whether a report is too large for every route to the cluster. One response 413 does not
// show that, because a proxy's backends can have different limits. But most proxies have one limit.
// Repeats then only occupy the link and a slot, and a proxy may block a client that causes many errors.
// So all reports share a few repeats.
//
// A report that passes after one of at most its size was rejected shows that the limits do differ. Up to
// its size, repeats are then called checks, and continue until so many fail that the limit must have been
// lowered.
internal sealed class BodyLimit
{
    private const int SharedRepeats = 3;
    private const int PeriodMs = 60_000;
    private const int WindowMs = 1000; // for shared repeats, from a report's first try
    private const int SharedChecks = 11;
    private const int CheckWaitMs = 5000; // for the checks of other reports, which an outage can hold up
    private const int CheckWaitStepMs = 10;
    private const int MaxTries = 24;
    private const int PauseMs = 200; // before a report gives up, it waits to see whether others pass
    private readonly Lock guard = new();
    private readonly List<int> failedChecks = []; // sizes; they start over when a report as large as one passes
    private int smallestRejected = int.MaxValue;
    private int largestPassed; // of the reports that show that the limits differ
    private int repeatsLeft, checksRunning;
    private long refillAt = long.MinValue;

    internal static bool IsExceeded(Exception? error) => error is FanfoldException { Status: 413 };

    // Repeats the upload of a report, and returns its last error. That is an error 413 only if the
    // report counts as too large. An earlier outcome stands for the first try.
    internal async Task<Exception?> UploadAsync(JobContext job, Posted? earlier, Func<Task<Posted>> upload)
    {
        var began = Environment.TickCount64;
        var isCheck = false;
        for (var tries = 1; ; tries++)
        {
            var (_, bytes, error) = (tries == 1 ? earlier : null) ?? await upload();
            if (error is null) Passed(bytes, tries);
            if (isCheck) EndCheck(bytes, error);
            var lowered = isCheck && !HasPassed(bytes);
            if (!IsExceeded(error) || lowered || !await AwaitRepeatAsync(job, bytes, tries, began)) return error;
            isCheck = HasPassed(bytes);
            if (isCheck && !await AwaitCheckAsync(bytes)) return error;
        }
    }

    // Begins a check, unless those of other reports show first that the limit was lowered.
    private async Task<bool> AwaitCheckAsync(int bytes)
    {
        var deadline = Environment.TickCount64 + CheckWaitMs;
        while (HasPassed(bytes))
        {
            lock (guard)
            {
                if (checksRunning + failedChecks.Count < SharedChecks || Environment.TickCount64 > deadline)
                {
                    checksRunning++;
                    return true;
                }
            }
            await Task.Delay(CheckWaitStepMs);
        }
        return false;
    }

    private void EndCheck(int bytes, Exception? error)
    {
        lock (guard)
        {
            checksRunning--;
            if (IsExceeded(error)) failedChecks.Add(bytes);
            if (failedChecks.Count < SharedChecks) return;
            largestPassed = 0;
            failedChecks.Clear();
        }
    }

    private void Passed(int bytes, int tries)
    {
        lock (guard)
        {
            if (bytes >= smallestRejected) largestPassed = Math.Max(largestPassed, bytes);
            if (failedChecks.Exists(failed => failed <= bytes)) failedChecks.Clear();
            if (tries > 1) repeatsLeft = SharedRepeats; // the limits do differ
        }
    }

    // Returns whether a report that was rejected this often gets another try.
    private async Task<bool> AwaitRepeatAsync(JobContext job, int bytes, int tries, long began)
    {
        lock (guard) smallestRejected = Math.Min(smallestRejected, bytes);
        if (tries >= MaxTries)
        {
            lock (guard) largestPassed = 0; // the limit has been lowered
            return false;
        }
        var quick = Environment.TickCount64 - began < WindowMs;
        if (HasPassed(bytes)) return quick || job.Stopped == StopReason.None;
        if (quick && TakeRepeat()) return true;
        await Task.Delay(PauseMs);
        return HasPassed(bytes) || (quick && TakeRepeat());
    }

    private bool HasPassed(int bytes) => bytes <= Volatile.Read(ref largestPassed);

    private bool TakeRepeat()
    {
        lock (guard)
        {
            if (Environment.TickCount64 > refillAt)
            {
                repeatsLeft = SharedRepeats;
                refillAt = Environment.TickCount64 + PeriodMs;
            }
            repeatsLeft--;
            return repeatsLeft >= 0;
        }
    }
}

internal sealed record Handler(
    string Name, string Queue, Func<IServiceProvider, ValueCodec, JsonElement, JobContext, Task<byte[]>> Run);

// Runs only the registered handlers: nothing in a job names a type or a method.
//
// After its first await, a handler runs on the thread pool, and may block there. So the worker polls
// on a thread of its own, and raises the pool's minimum for the sake of its reports and the host.
internal sealed class Worker(
    FanfoldOptions options, IEnumerable<Handler> registered, IServiceScopeFactory scopes, ILogger<Worker> logger,
    IHostApplicationLifetime? lifetime = null) : BackgroundService
{
    private sealed record Assignment(
        string Lease, string Task, JsonElement Input, string Job, string Key, int Attempt, long TimeoutMs,
        bool Exclusive, bool AtMostOnce, Dictionary<string, string>? Headers);
    private sealed record Polled(string Session, Assignment[] Tasks, string[] Cancel);
    private sealed record Success(string Lease, JsonElement Result);
    private sealed record Failure(string Lease, Dictionary<string, object?> Error);
    private sealed record Running(Assignment Task, JobContext Context, long Deadline, string Session)
    {
        // The earliest time at which its lease, and so its hard timeout, may have begun.
        internal long LeasedAfter { get; init; }
        // The cluster also tells a worker to stop an attempt at its timeout, but then still accepts a result.
        internal bool IsRevoked => Context.Stopped == StopReason.Canceled && Now < Deadline - ClockLagMs;
        internal int Retries { get; set; } // of its report
        // It is set by the handler's end or by the shutdown, whichever comes first.
        internal TaskCompletionSource<object> Report { get; } = new();
        // A release would start a second copy of an exclusive job, and fail an at-most-once job.
        internal bool KeepsLease => Task.Exclusive || Task.AtMostOnce;
    }

    private const string HeartbeatPath = "/v1/worker/heartbeat";
    private const int DefaultLeaseMs = 15_000;
    private const int StopMarginMs = 5000; // between the request to stop and the end of a shutdown
    private const int ProgressBatch = 500; // it keeps a request below a proxy's limit of 1 MB
    // A report's content is blamed if this many empty requests pass, and it is then rejected as often.
    // The two kinds do not alternate, in case the proxy takes turns among its backends. They are few and
    // slow, because a proxy may block a client that causes many errors.
    private const int Confirmations = 3;
    private const int ConfirmationPauseMs = 250;
    // After an empty request was rejected, no content is blamed for this long. No further one is sent
    // either, so that the report gets the turn of each backend.
    private const int UnreliableMs = 5000;
    // Chunks are not tried for this long after they were refused, because a proxy may block a client that
    // causes many errors.
    private const int ChunksRefusedMs = 60_000;
    // The cluster repeats a task that is not reported 10 s after its timeout, so its job must fail sooner.
    private const int OvertimeMs = 7000;
    private const int AfterDrainMs = 500; // likewise; the rest of LeaveTimeout is for the failures
    private const int FailureMs = 1500; // likewise before a hard timeout, but at most half of the time left
    private const int ClockLagMs = 1000; // a timeout begins a little earlier for the cluster
    private const int GraphPauseMs = 1000;
    private const int ChunkConfirmations = 6; // it leaves time to find that the link is slow
    private const int MaxNamedJobs = 20;
    private const int LogIntervalMs = 30_000; // of a failure that lasts
    private static readonly TimeSpan LeaveTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan QuietRetries = TimeSpan.FromSeconds(15); // a failover is shorter
    private static readonly TimeSpan BriefRetries = TimeSpan.FromSeconds(2);
    private static readonly Lock PoolSize = new();

    private readonly Dictionary<string, Handler> handlers = registered.ToDictionary(handler => handler.Name);
    private readonly Connection nodes = new(options, options.WorkerToken ?? options.Token);
    private readonly ValueCodec values = new(options);
    private readonly ConcurrentDictionary<string, Running> held = new(); // by lease, until the report is answered
    private readonly RetryPace pace = new();
    private readonly BodyLimit bodyLimit = new();
    private readonly CancellationTokenSource drainEnding = new();
    private readonly SemaphoreSlim chunkTurn = new(1), graphTurn = new(1);
    private long chunksRefusedUntil;
    private readonly CancellationTokenSource ended = new();
    private volatile string? session;
    private long leaseUntil, nextReportWarning, unreliableUntil, stoppingSince = long.MaxValue;
    private (string Code, long Time)? loggedFailure;
    private long? outageSince;
    private long leasedAfter = Now; // for the tasks of the next poll

    private static long Now => Environment.TickCount64;
    private long StoppingFor => Now - Volatile.Read(ref stoppingSince);
    private bool AreChunksRefused => Now < Volatile.Read(ref chunksRefusedUntil);
    private bool IsUnreliable => Now < Volatile.Read(ref unreliableUntil);
    private long LeaseMs => options.Lease > TimeSpan.Zero ? Connection.Millis(options.Lease) : DefaultLeaseMs;
    private int HeartbeatMs => (int)Math.Min(2000, LeaseMs / 6); // the lease must outlast two polls

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // The host cancels stoppingToken only when the web server has finished its open requests.
        using var early = lifetime?.ApplicationStopping.Register(BeginShutdown);
        using var late = stoppingToken.Register(BeginShutdown);
        using var watch = new Timer(_ => Watch(), null, 50, 50);
        var raised = options.WorkerCount > 0 && AddPoolThreads(options.WorkerCount);
        _ = SendProgressAsync();
        await OnOwnThread(PollUntilDrained);
        if (raised) AddPoolThreads(-options.WorkerCount);

        await ReleaseUnfinishedAsync();
        if (held.Values.Any(one => one.KeepsLease))
        {
            await TellAsync("stopped");
            _ = OnOwnThread(Linger);
            return;
        }
        await CloseAsync();
    }

    private static Task OnOwnThread(Action run) =>
        Task.Factory.StartNew(run, default, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static bool AddPoolThreads(int count)
    {
        lock (PoolSize)
        {
            ThreadPool.GetMinThreads(out var threads, out var forIO);
            return ThreadPool.SetMinThreads(threads + count, forIO);
        }
    }

    private Dictionary<string, int> QueueWeights()
    {
        var used = handlers.Values.Select(handler => handler.Queue).Distinct();
        if (options.Queues is not [_, ..] ordered) return used.ToDictionary(queue => queue, _ => 1);
        foreach (var queue in used.Except(ordered))
        {
            logger.LogWarning("The queue {Queue} has a handler, but is not served: it is not in Queues", queue);
        }
        return ordered.Distinct().Reverse().Index().ToDictionary(queue => queue.Item, queue => queue.Index + 1);
    }

    private void PollUntilDrained()
    {
        if (options.Lease <= TimeSpan.Zero) logger.LogWarning("Lease must be positive; the default applies");
        if (options.WorkerCount == 0) logger.LogWarning("WorkerCount must be positive; 0 does not turn the worker off");
        var queues = QueueWeights();
        while (StoppingFor < 0 || (!held.IsEmpty && StoppingFor < options.Drain.TotalMilliseconds))
        {
            try
            {
                Poll(queues);
                loggedFailure = null;
                outageSince = null;
                pace.Passed();
            }
            catch (Exception e) // one that left the worker would stop the host, and the web site with it
            {
                BackOff(e);
            }
        }
    }

    private void BackOff(Exception failure)
    {
        var code = (failure as FanfoldException)?.Code ?? failure.GetType().Name;
        var temporary = failure is FanfoldException { Transient: true } or FanfoldException { FromProxy: true };
        if (loggedFailure?.Code != code || Now - loggedFailure?.Time >= LogIntervalMs)
        {
            loggedFailure = (code, Now);
            if (temporary) logger.LogWarning("Waiting for the cluster: {Reason}", failure.Message);
            else logger.LogError(failure, "The worker gets no jobs, and keeps trying: {Reason}", failure.Message);
        }
        outageSince ??= Now;
        var outageMs = Now - outageSince.Value;
        var throttled = failure is FanfoldException { InnerException: FanfoldException { Status: 429 } };
        if (throttled && outageMs > LeaseMs) Thread.Sleep(HeartbeatMs); // then haste saves no job
        else Thread.Sleep(temporary ? PollPaceMs(outageMs) : 1000);
    }

    // The time between two polls when an outage or a shutdown has lasted this long. Most are short.
    // Later, quick polls would only use up a proxy's rate limit. The time varies, because a report that is
    // retried in step with the polls would always meet the same backend.
    private int PollPaceMs(long elapsedMs) =>
        (int)Math.Min(Math.Clamp(elapsedMs / 4, 100, Random.Shared.Next(500, 700)), HeartbeatMs);

    // A poll is also a heartbeat.
    private void Poll(Dictionary<string, int> queues)
    {
        var sent = Now;
        var polled = nodes.Send("/v1/worker/poll", new
        {
            session,
            options.Namespace,
            worker = $"{Environment.MachineName}-{Environment.ProcessId}",
            tasks = handlers.Keys,
            queues,
            strict = options.Queues is [_, ..],
            slots = options.WorkerCount,
            isolate = true,
            running = held.Keys,
            ttlMs = LeaseMs,
            waitMs = StoppingFor < 0 ? HeartbeatMs : PollPaceMs(StoppingFor),
        }).Deserialize<Polled>(Connection.Wire);
        if (polled?.Session is null) throw Connection.NotFromNode();
        var opened = polled.Session != session;
        if (opened && session is not null)
        {
            logger.LogWarning("The worker has lost its lease of {Lease}, so its jobs may run again", options.Lease);
        }
        session = polled.Session;
        Volatile.Write(ref leaseUntil, sent + LeaseMs);
        var reason = opened ? StopReason.Lost : StopReason.Canceled;
        foreach (var lease in polled.Cancel) held.GetValueOrDefault(lease)?.Context.Stop(reason);
        foreach (var task in polled.Tasks) Start(polled.Session, task);
        // While inputs are being downloaded, the cluster may already lease the next tasks.
        leasedAfter = polled.Tasks.Length == 0 ? Now : sent;
        if (StoppingFor >= 0 && (opened || polled.Tasks.Length > 0)) nodes.Send(HeartbeatPath, Heartbeat("drain"));
    }

    private void Start(string of, Assignment task)
    {
        var context = new JobContext(task.Job, task.Key, task.Attempt, task.Headers ?? []);
        var deadline = task.TimeoutMs > 0 ? Now + task.TimeoutMs : long.MaxValue;
        var running = new Running(task, context, deadline, of) { LeasedAfter = leasedAfter };
        held[task.Lease] = running;
        _ = ReportAsync(running);
        _ = OnOwnThread(() => _ = RunAsync(running));
    }

    private void Watch()
    {
        var drainMs = options.Drain.TotalMilliseconds;
        var ending = StoppingFor > Math.Max(drainMs / 2, drainMs - StopMarginMs);
        foreach (var (task, context, deadline, _) in held.Values)
        {
            if (Now >= deadline) context.Stop(StopReason.Timeout);
            // Stopping an at-most-once job would only make it fail.
            if (ending && !task.AtMostOnce) context.Stop(StopReason.Shutdown);
            // When the lease runs out, other workers may get the jobs. Only exclusive ones must stop.
            if (task.Exclusive && Now > Volatile.Read(ref leaseUntil)) context.Stop(StopReason.Lost);
        }
    }

    // Progress has requests of its own, because a poll may be waiting for jobs.
    private async Task SendProgressAsync()
    {
        while (!ended.IsCancellationRequested)
        {
            await Task.Delay(1000);
            var unsent = from one in held.Values
                         let report = one.Context.Unsent
                         where report is not null
                         select (one.Task.Lease, one.Context, Report: report);
            try
            {
                foreach (var some in unsent.Chunk(ProgressBatch))
                {
                    var progress = some.Select(p => new { p.Lease, p.Report.Done, p.Report.Total, p.Report.Note });
                    var request = new { session, options.Namespace, progress };
                    await nodes.SendAsync(HeartbeatPath, request, TimeSpan.Zero, ended.Token);
                    foreach (var one in some) one.Context.MarkSent(one.Report);
                }
            }
            catch (Exception) { } // the next round repeats it, and the poll reports an outage
        }
    }

    private async Task RunAsync(Running running)
    {
        try
        {
            running.Report.TrySetResult(await AttemptAsync(running));
        }
        catch (Exception e) // the handler's exception cannot be described
        {
            running.Report.TrySetResult(Unreported(running.Task, e, permanent: false));
        }
    }

    // A job whose report is dropped runs again, so this waits for a proxy that rejects everything.
    private async Task ReportAsync(Running of)
    {
        var report = await of.Report.Task;
        while (await ExamineAsync(of, report) is ({ } error, var blamed))
        {
            if (blamed && await ReplaceAsync(of, report, error)) break;
            WarnOfUnsentReport(of.Task, error);
            await Task.Delay(Random.Shared.Next(250, 750)); // not in step with the polls
            await pace.WaitAsync(of.Retries++, default);
        }
        held.TryRemove(of.Task.Lease, out _);
    }

    // Sends a report. If that is rejected, it returns the error, and whether its size or content is to blame.
    private async Task<(Exception? Error, bool Blamed)> ExamineAsync(Running of, object report)
    {
        var job = of.Context;
        var error = await UploadAsync(of, report);
        if (error is not FanfoldException || BodyLimit.IsExceeded(error)) return (error, true);
        if (!IsSuspect(job, error) || IsUnreliable) return (error, false);
        for (var i = 0; i < Confirmations; i++)
        {
            if (await PostAsync(of, []) is { Error: null }) continue;
            Volatile.Write(ref unreliableUntil, Now + UnreliableMs);
            return (error, false);
        }
        for (var i = 0; i < Confirmations && IsSuspect(job, error); i++)
        {
            await Task.Delay(ConfirmationPauseMs);
            (_, _, error) = await PostAsync(of, [report]);
        }
        return (error, IsSuspect(job, error) && !IsUnreliable);
    }

    // Returns the last error of a report.
    private async Task<Exception?> UploadAsync(Running of, object report)
    {
        Posted? first = null;
        if (report is Success success && !AreChunksRefused && ChunkedReport.Fit(success.Lease, success.Result))
        {
            first = await PostWholeAsync(of, success);
            var error = first.Value.Error;
            if (!BodyLimit.IsExceeded(error) && !await IsIgnoredAsync(of, first.Value)) return error;
            if (await DeliverInChunksAsync(of, success)) return null;
            if (!AreChunksRefused) return error; // otherwise, another backend may accept the whole report
        }
        return await bodyLimit.UploadAsync(of.Context, first, () => PostAsync(of, [report]));
    }

    // Posts a large result. If a proxy seems to ignore it, chunks need the time, so it gets only one more try.
    // That try passes if just one node was frozen.
    private async Task<Posted> PostWholeAsync(Running of, Success success)
    {
        var began = Now;
        var posted = await PostAsync(of, [success], BriefRetries);
        var left = QuietRetries - TimeSpan.FromMilliseconds(Now - began);
        if (posted.Error is not FanfoldException { Transient: true } || left <= TimeSpan.Zero) return posted;
        var isIgnored = await IsIgnoredAsync(of, posted);
        return await PostAsync(of, [success], isIgnored ? TimeSpan.Zero : left);
    }

    // Whether a proxy leaves a report unanswered for its size. In an outage, an empty one fails too,
    // unless it is retried until the outage is over.
    private async Task<bool> IsIgnoredAsync(Running of, Posted posted) =>
        posted is { Bytes: > Connection.UsualBodyLimit, Error: FanfoldException failed } &&
        LastTryOf(failed).Status == 0 &&
        await PostAsync(of, [], retryFor: TimeSpan.Zero) is { Error: null };

    private static FanfoldException LastTryOf(FanfoldException e) => e.InnerException as FanfoldException ?? e;

    // Delivers a large result whose report a proxy has rejected or left unanswered, and returns whether a
    // node has answered. Such results take turns, so that their retries do not add up to exceed a proxy's
    // rate limit.
    private async Task<bool> DeliverInChunksAsync(Running of, Success success)
    {
        if (of.IsRevoked) return false;
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(ended.Token, drainEnding.Token);
        var left = Math.Max(of.Deadline - Now, -OvertimeMs);
        if (left < int.MaxValue - OvertimeMs) limit.CancelAfter((int)left + OvertimeMs);
        var lease = Base64Url.DecodeFromChars(success.Lease);
        var watching = WatchHardTimeoutAsync(of, ChunkedReport.StepOf(lease), limit);
        // The handler has ended, so it does not hang.
        using var heartbeats = new Timer(_ => of.Context.RepeatProgress(), null, 0, 250);
        try
        {
            await chunkTurn.WaitAsync(limit.Token);
            try
            {
                var result = JsonMarshal.GetRawUtf8Value(success.Result).ToArray();
                var chunked = new ChunkedReport(of.Session, options.Namespace, lease, result);
                return !AreChunksRefused && await SendChunksAsync(of, chunked, limit.Token);
            }
            finally
            {
                chunkTurn.Release();
            }
        }
        catch (OperationCanceledException)
        {
            return false;
        }
        finally
        {
            await limit.CancelAsync();
            await watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // Cancels the chunks before a hard timeout, which only the job's graph tells.
    private async Task WatchHardTimeoutAsync(Running of, int step, CancellationTokenSource chunks)
    {
        var graph = await ReadGraphAsync(of.Task.Job, chunks.Token);
        if (Connection.Member(graph, "steps") is not { } steps) return;
        if (Connection.Member(steps[step], "options") is not { } ofStep) return;
        if (Connection.Member(ofStep, "hard_timeout_ms") is not { } timeout) return;
        var left = Math.Clamp(of.LeasedAfter + timeout.GetInt64() - Now, 0, int.MaxValue);
        await Task.Delay((int)(left - Math.Min(left / 2, FailureMs)), chunks.Token);
        await chunks.CancelAsync();
    }

    // Tries until it is canceled. In an outage, only one result at a time repeats the request.
    private async Task<JsonElement> ReadGraphAsync(string job, CancellationToken cancel)
    {
        if (await RequestGraphAsync(job, cancel) is { } first) return first;
        await graphTurn.WaitAsync(cancel);
        try
        {
            while (true)
            {
                if (await RequestGraphAsync(job, cancel) is { } graph) return graph;
                await Task.Delay(GraphPauseMs, cancel);
            }
        }
        finally
        {
            graphTurn.Release();
        }
    }

    private async Task<JsonElement?> RequestGraphAsync(string id, CancellationToken cancel)
    {
        var request = ValueStream.Request(new { id, options.Namespace, graph = true });
        try
        {
            return await nodes.SendBodyAsync(ValueStream.Path, request, TimeSpan.Zero, cancel);
        }
        catch (FanfoldException)
        {
            return null;
        }
    }

    // An error is final if it comes several times both before and after an empty report has passed.
    private async Task<bool> SendChunksAsync(Running of, ChunkedReport chunked, CancellationToken cancel)
    {
        Task<JsonElement> Send(string path, byte[] body) =>
            nodes.SendBodyAsync(path, body, TimeSpan.Zero, cancel, isResult: true, chunkOf: options.Namespace);
        for (var failures = 0; !of.IsRevoked;)
        {
            try
            {
                if (await chunked.AdvanceAsync(Send)) return true;
                failures = 0;
            }
            catch (FanfoldException thrown)
            {
                var e = LastTryOf(thrown);
                if (e is { Code: "STALE", FromProxy: false }) return true;
                // An empty report does not get the cluster's own errors.
                var isOutage = e.Code is "NO_LEADER" or "NOT_LEADER" or "OVERLOADED" ||
                    (failures == ChunkConfirmations && await PostAsync(of, []) is { Error: not null });
                failures = isOutage ? 0 : failures + 1;
                if (BodyLimit.IsExceeded(e) || failures == 2 * ChunkConfirmations)
                {
                    if (e.Status != 0) Volatile.Write(ref chunksRefusedUntil, Now + ChunksRefusedMs);
                    logger.LogWarning(
                        "The result of job {Job} cannot be sent in chunks either: {Reason}", of.Task.Job, e.Message);
                    return false;
                }
                if (isOutage) WarnOfUnsentReport(of.Task, e);
                await Task.Delay(ConfirmationPauseMs, cancel);
                await pace.WaitAsync(of.Retries++, cancel);
            }
        }
        logger.LogWarning(
            "Job {Job} was canceled or has timed out during the upload of its result; " +
            "after a timeout, it may run again", of.Task.Job);
        return false;
    }

    // With these statuses, a proxy may object to the content of one report, or may reject all for a moment.
    // What looks like a node's rejection needs the same confirmation, because a proxy can send it too.
    // A proxy's 200 is no rejection, so the report is held for as long as its attempt may last.
    private static bool IsSuspect(JobContext job, Exception? error) => error switch
    {
        FanfoldException { Status: 200 } => job.Stopped != StopReason.None,
        FanfoldException { Transient: false } e => e.Status is 400 or 403 or 406 || !e.FromProxy,
        _ => false,
    };

    // Fails a job whose report cannot be delivered, and returns whether a node has answered. Work that
    // has a result or a permanent error is not repeated.
    private async Task<bool> ReplaceAsync(Running of, object report, Exception why)
    {
        var permanent = report is Success || (report is Failure failure && failure.Error["permanent"] is true);
        var (accepted, _, error) = await PostAsync(of, [Unreported(of.Task, why, permanent)]);
        if (accepted)
        {
            logger.LogWarning(
                "The attempt of job {Job} counts as failed, because its report was rejected: {Reason}",
                of.Task.Job, why.Message);
        }
        return error is null;
    }

    private async Task<Posted> PostAsync(Running of, object[] reports, TimeSpan? retryFor = null)
    {
        byte[] body = [];
        try
        {
            body = Connection.Encode(new { session = of.Session, options.Namespace, reports });
            var response = await nodes.SendBodyAsync(
                "/v1/worker/report", body, retryFor ?? QuietRetries, ended.Token,
                beforeRetry: () => pace.WaitAsync(of.Retries++, ended.Token), isResult: true);
            if (Connection.Member(response, "rejected") is not { ValueKind: JsonValueKind.Array } rejected)
            {
                return new(false, body.Length, Connection.NotFromNode());
            }
            pace.Passed();
            return new(rejected.GetArrayLength() == 0, body.Length, null);
        }
        catch (Exception e)
        {
            var isOver = ended.IsCancellationRequested || e is FanfoldException { Code: "STALE" };
            return new(false, body.Length, isOver ? null : e);
        }
    }

    // Without this warning, the job would seem to hang in its handler.
    private void WarnOfUnsentReport(Assignment task, Exception why)
    {
        var due = Volatile.Read(ref nextReportWarning);
        if (Now < due || Interlocked.CompareExchange(ref nextReportWarning, Now + LogIntervalMs, due) != due) return;
        logger.LogWarning(
            "The outcome of job {Job} is not reported yet; the worker keeps trying: {Reason}", task.Job, why.Message);
    }

    private static object Unreported(Assignment task, Exception why, bool permanent)
    {
        // A proxy that filters content may reject its own error text too.
        var reason = why is FanfoldException { FromProxy: true } proxy ? $"HTTP {proxy.Status}" : Clip(why.Message);
        var message = $"the outcome could not be reported: {why.GetType().Name}: {reason}";
        return new { task.Lease, error = new { message, permanent } };
    }

    private async Task<object> AttemptAsync(Running running)
    {
        var (task, context, _, _) = running;
        JobContext.Current.Value = context;
        try
        {
            await using var scope = scopes.CreateAsyncScope();
            var result = await handlers[task.Task].Run(scope.ServiceProvider, values, task.Input, context);
            // The handler may have caught the cancellation, and skipped the rest of its work.
            if (context.MayHaveSeenStop && context.Stopped != StopReason.None && !running.IsRevoked)
            {
                throw new OperationCanceledException("the handler has returned after it was told to stop");
            }
            if (result.Length > 64 << 20) throw new JobException("the result exceeds 64 MiB") { Permanent = true };
            return new Success(task.Lease, Connection.Decode(result));
        }
        catch (Exception e) when (IsInterrupted(context) && !IsVerdict(e))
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
            if (own is { NoEffect: true }) error["noEffect"] = true;
            if (own?.RetryAfter is { } delay) error["retryAfterMs"] = Math.Max(1, Connection.Millis(delay));
            if (own?.Details is { } details) error["details"] = details;
            return new Failure(task.Lease, error);
        }
        finally
        {
            context.Ended = true;
        }
    }

    private static bool IsInterrupted(JobContext job) => job.Stopped is not (StopReason.None or StopReason.Timeout);

    // A catch-all that only asks for a retry must not make a deploy cost an attempt.
    private static bool IsVerdict(Exception e) => e is JobException own && (own.Permanent || own.RetryAfter is null);

    private static string Clip(string text) => text[..Math.Min(text.Length, 16_000)];

    private void BeginShutdown()
    {
        if (Interlocked.CompareExchange(ref stoppingSince, Now, long.MaxValue) != long.MaxValue) return;
        _ = TellAsync("drain");
        drainEnding.CancelAfter((int)Math.Clamp(Connection.Millis(options.Drain) + AfterDrainMs, 0, int.MaxValue));
    }

    private async Task ReleaseUnfinishedAsync()
    {
        foreach (var one in held.Values)
        {
            if (!one.Task.AtMostOnce) one.Context.Stop(StopReason.Shutdown);
            if (!one.KeepsLease) one.Report.TrySetResult(new { one.Task.Lease, release = true });
        }
        var deadline = Now + LeaveTimeout.TotalMilliseconds;
        var ready = () => held.Values.Where(one => one.Report.Task.IsCompleted);
        while (ready().Any() && Now < deadline) await Task.Delay(20);
        var unreported = ready().Select(one => one.Task.Job).ToList();
        if (unreported.Count == 0) return;
        logger.LogWarning(
            "The worker stops with {Count} unreported jobs, which may run again or fail as interrupted: {Jobs}",
            unreported.Count, string.Join(", ", unreported.Take(MaxNamedJobs)));
    }

    // Keeps the remaining leases until their handlers or the process end. It does not poll, because
    // a poll could open another session and take new jobs.
    private void Linger()
    {
        while (!held.IsEmpty)
        {
            Thread.Sleep(HeartbeatMs);
            try
            {
                nodes.Send(HeartbeatPath, Heartbeat("stopped"));
            }
            catch (FanfoldException) { } // the next one may pass
        }
        _ = CloseAsync();
    }

    private async Task CloseAsync()
    {
        await TellAsync("close");
        await ended.CancelAsync();
        nodes.Dispose();
    }

    private Dictionary<string, object?> Heartbeat(string flag) =>
        new() { ["session"] = session, ["namespace"] = options.Namespace, [flag] = true };

    private async Task TellAsync(string flag)
    {
        if (session is null) return;
        try
        {
            await nodes.SendAsync(HeartbeatPath, Heartbeat(flag), LeaveTimeout, default);
        }
        catch (FanfoldException) { } // the session then expires
    }
}
