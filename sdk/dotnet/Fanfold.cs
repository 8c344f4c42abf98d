// A Fanfold client and hosted worker, for applications that have the generic host, such as those of
// ASP.NET Core. docs/migrate/hangfire.md shows how to use it. The package Fanfold is built from this
// file, which stays self-contained because projects may also copy it.
#nullable enable

using System;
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
    /// Keep it below the host's ShutdownTimeout. The uploads of results outlast both.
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
    // Temporary errors are wrapped when their retries end.
    internal FanfoldException LastTry => InnerException as FanfoldException ?? this;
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
    private ProgressReport? unsent;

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
        Volatile.Write(ref unsent, new(Math.Max(done, 0), Math.Max(total, 0), clipped));
    }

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
    private const string JsonType = "application/json";
    // The depth is above the cluster's limit, so that one job's input cannot spoil a whole poll.
    internal static readonly JsonSerializerOptions Wire = new() { PropertyNamingPolicy = JsonNamingPolicy.CamelCase, MaxDepth = 10_100 };
    private readonly HttpClient http;
    // Opening a connection needs the thread pool, so no other request may take the one of Send.
    private readonly HttpClient reserved;
    private readonly string[] nodes;
    private readonly bool hasOnlyToken;
    private int current;

    internal Connection(FanfoldOptions options, string? token)
    {
        nodes = [.. options.Address.Split(',', StringSplitOptions.TrimEntries).Select(a => UrlOf(a, options.Certificates, token))];
        hasOnlyToken = options.Certificates is null && !string.IsNullOrEmpty(token);
        var tls = options.Certificates is { } directory ? ReadCertificates(directory) : new();
        http = NewClient(tls, token);
        reserved = NewClient(tls, token);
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
        Func<Task>? beforeRetry = null, string type = JsonType)
    {
        var began = Environment.TickCount64;
        var unknown = false;
        for (var tries = 0; ; tries++)
        {
            var node = Volatile.Read(ref current);
            try
            {
                var response = await TryAsync(nodes[node] + path, body, type, blocking, cancel);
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

    private async Task<JsonElement> TryAsync(
        string url, byte[]? body, string type, bool blocking, CancellationToken cancel)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        limit.CancelAfter(5000 + (body?.Length ?? 0) / 1000);
        using var request = new HttpRequestMessage(body is null ? HttpMethod.Get : HttpMethod.Post, url);
        if (body is not null) request.Content = new ByteArrayContent(body) { Headers = { ContentType = new(type) } };
        try
        {
            using var response = blocking
                ? reserved.Send(request, HttpCompletionOption.ResponseHeadersRead, limit.Token)
                : await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, limit.Token);
            limit.CancelAfter(60_000); // the body may be large
            var bytes = blocking
                ? ReadBody(response, limit.Token)
                : await response.Content.ReadAsByteArrayAsync(limit.Token);
            var isJson = response.Content.Headers.ContentType?.MediaType == JsonType;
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

// Limits a worker's unacknowledged bytes to what its link delivers in about a second. So a request meets
// its usual timeout on any link, and a frozen node is noticed as quickly as ever.
internal sealed class UploadWindow
{
    private const int Min = 4 << 10, Max = 8 << 20, MaxPiece = 768 << 10;
    private int maxPiece = MaxPiece; // what a proxy's body limit admits

    internal int Size { get; private set; } = 32 << 10;

    internal int PieceOf(int left) => Math.Min(left, Math.Min(Size, maxPiece));

    // Handles the acknowledgment of a piece that was sent with load bytes in flight. A speed of 1 is as quick
    // as necessary. The window at most doubles in a round trip. If most of it was unused, the piece says
    // nothing about a larger one.
    internal void Adjust(int piece, int load, double speed)
    {
        if (speed < 0.5) Size = Math.Max((int)(speed * Size), Min);
        else if (speed > 1 && 2 * load >= Size) Size = Math.Min(Size + (int)(Math.Min(speed - 1, 1) * piece), Max);
    }

    // Handles a piece that got no answer. The next one goes to another address, and perhaps another proxy.
    internal void Shrink(int piece)
    {
        Size = Math.Clamp(piece / 2, Min, Size);
        maxPiece = MaxPiece;
    }

    // Handles a piece that a proxy has found too large. Returns whether the next will be smaller.
    internal bool LowerMaxPiece(int piece)
    {
        maxPiece = Math.Clamp(piece / 2, Min, maxPiece);
        return maxPiece < piece;
    }
}

// A large result, until its report is answered. The uploader's lock guards it.
internal sealed class Upload(string session, string lease, byte[] json, Action<Exception> warn)
{
    internal string Session => session;
    internal string Lease => lease;
    internal byte[] Json => json;
    internal Action<Exception> Warn => warn;
    // Gets the report once no more pieces are needed.
    internal TaskCompletionSource<object> Report { get; set; } = null!;
    internal string Id { get; set; } = "";
    internal int Offset { get; set; }
    internal int Failures { get; set; } // in a row
    internal long AnnounceAt { get; set; }
    internal bool InFlight { get; set; }
    internal bool Revoked { get; set; }
}

internal sealed record Success(string Lease, JsonElement Result);
internal sealed record Uploaded(string Lease, JsonElement Blob);

// A large result in a report would start over after each timeout. So it goes ahead in pieces, and the report
// only refers to it. The leader is told that the handler has finished, and then waits for as long as pieces
// arrive (docs/internals/sessions.md). renew gets the session and the sending time of each answered piece.
internal sealed class Uploader(
    Connection nodes, string space, Func<long> leaseMs, Action<string, long> renew, CancellationToken ended)
{
    // A result of up to Small bytes always travels in its report, and one above Large never does. Those in
    // between do if they fit into the window.
    internal const int Small = 1 << 10, Large = 32 << 10;
    private const int MaxPieces = 32; // in flight, because each needs a connection
    private const int FinishedAfterMs = 100; // quicker uploads cost no log entry
    private const int FinishedEveryMs = 1000; // a failover can lose that message unnoticed
    private const int FinishedRetryMs = 500;
    private const int TickMs = 50;
    private const int RejectionPauseMs = 2000;
    private const int WarnAfterMs = 5000; // outlasts a failover
    private const int StallLeases = 4; // the leader has the same limit
    private readonly Lock guard = new();
    private readonly UploadWindow window = new();
    private readonly OrderedDictionary<string, Upload> uploads = []; // by lease, oldest first
    private readonly Dictionary<string, int> inline = []; // sizes above Small in unanswered reports, by lease
    private int inlineBytes, pieces, sending;
    private long advanced, toldToWait;

    private sealed record Piece(string Path, int Offset, int Bytes, int Load)
    {
        internal bool Released { get; set; }
    }

    private static long Now => Environment.TickCount64;

    // Whether a shutdown has uploads to wait for.
    internal bool IsAdvancing
    {
        get
        {
            lock (guard) return uploads.Count > 0 && Now - Math.Max(advanced, toldToWait) < StallLeases * leaseMs();
        }
    }

    // Returns whether a result of that size may travel in its report, and counts it until Forget.
    internal bool Admit(string lease, int bytes)
    {
        if (bytes <= Small) return true;
        lock (guard)
        {
            if (bytes > Large || inlineBytes + bytes > window.Size) return false;
            inline[lease] = bytes;
            inlineBytes += bytes;
            return true;
        }
    }

    // Uploads from the beginning, also after the leader has lost the result. Returns the report to send.
    internal Task<object> SendAsync(Upload upload, bool isRevoked)
    {
        lock (guard)
        {
            if (inline.Remove(upload.Lease, out var bytes)) inlineBytes -= bytes;
            if (uploads.Count == 0) advanced = Now;
            if (uploads.TryAdd(upload.Lease, upload)) upload.AnnounceAt = Now + FinishedAfterMs;
            upload.Report = new(TaskCreationOptions.RunContinuationsAsynchronously);
            upload.Id = RandomNumberGenerator.GetHexString(32, lowercase: true);
            upload.Offset = 0;
            if (isRevoked || upload.Revoked) Revoke(upload);
            FillWindow();
            return upload.Report.Task;
        }
    }

    // Is called when an attempt's report has been answered.
    internal void Forget(string lease)
    {
        lock (guard)
        {
            if (inline.Remove(lease, out var bytes)) inlineBytes -= bytes;
            uploads.Remove(lease);
        }
    }

    // Tells the leader of finished handlers, until the worker ends.
    internal async Task RunAsync()
    {
        while (!ended.IsCancellationRequested)
        {
            await Task.Delay(TickMs);
            Upload[] all;
            lock (guard) all = uploads.Values.Any(upload => upload.AnnounceAt <= Now) ? [.. uploads.Values] : [];
            foreach (var some in all.GroupBy(upload => upload.Session)) await AnnounceAsync(some.Key, [.. some]);
        }
    }

    // Only this response tells of a revocation for certain. A poll also cancels an attempt at its timeout.
    private async Task AnnounceAsync(string session, List<Upload> some)
    {
        var leases = some.ConvertAll(upload => upload.Lease);
        try
        {
            var request = new { session, Namespace = space, running = leases, finished = leases };
            var response = await nodes.SendAsync("/v1/worker/heartbeat", request, TimeSpan.Zero, ended);
            var canceled = Connection.Member(response, "cancel")?.Deserialize<HashSet<string>>()
                ?? throw Connection.NotFromNode();
            lock (guard)
            {
                foreach (var upload in some) upload.AnnounceAt = Now + FinishedEveryMs;
                some.FindAll(upload => canceled.Contains(upload.Lease)).ForEach(Revoke);
                FillWindow();
            }
        }
        catch (Exception e)
        {
            var code = (e as FanfoldException)?.LastTry.Code;
            lock (guard)
            {
                if (SaysToWait(code)) toldToWait = Now;
                if (code == "STALE") some.ForEach(Revoke);
                if (code == "INVALID") some.ForEach(ReportWhole);
                FillWindow();
            }
            await Task.Delay(FinishedRetryMs);
        }
    }

    private static bool SaysToWait(string? code) => code is "NO_LEADER" or "NOT_LEADER" or "OVERLOADED";

    // A node of 0.9 has no uploads. Its 404 looks like a proxy's, but only it rejects the field finished.
    private void ReportWhole(Upload upload)
    {
        if (upload.Report.Task.IsCompleted) return;
        uploads.Remove(upload.Lease);
        upload.Report.SetResult(new Success(upload.Lease, Connection.Decode(upload.Json)));
    }

    private static void Revoke(Upload upload)
    {
        upload.Revoked = true;
        upload.Report.TrySetResult(new { upload.Lease, release = true, leaseLost = true });
    }

    // The oldest upload comes first: side by side, all would finish late. It needs the lock.
    private void FillWindow()
    {
        foreach (var upload in uploads.Values)
        {
            if (upload.InFlight || upload.Report.Task.IsCompleted) continue;
            var bytes = window.PieceOf(upload.Json.Length - upload.Offset);
            if (sending + bytes > window.Size || pieces == MaxPieces || ended.IsCancellationRequested) return;
            upload.InFlight = true;
            pieces++;
            sending += bytes;
            var path = $"/v1/worker/upload?session={Uri.EscapeDataString(upload.Session)}&id={upload.Id}" +
                $"&namespace={Uri.EscapeDataString(space)}&size={upload.Json.Length}&offset={upload.Offset}";
            var piece = new Piece(path, upload.Offset, bytes, sending + inlineBytes);
            _ = Task.Run(() => SendPieceAsync(upload, piece));
        }
    }

    private void Release(Piece piece)
    {
        if (piece.Released) return;
        piece.Released = true;
        pieces--;
        sending -= piece.Bytes;
    }

    private async Task SendPieceAsync(Upload upload, Piece piece)
    {
        try
        {
            var sent = Now;
            var data = upload.Json[piece.Offset..(piece.Offset + piece.Bytes)];
            var response = await nodes.SendBodyAsync(
                piece.Path, data, TimeSpan.Zero, ended, type: "application/octet-stream");
            lock (guard) Acknowledge(upload, piece, response, sent);
        }
        catch (Exception e) when (!ended.IsCancellationRequested)
        {
            int pauseMs;
            lock (guard) pauseMs = LearnFrom((e as FanfoldException)?.LastTry, upload, piece);
            if (Now - Volatile.Read(ref advanced) >= WarnAfterMs) upload.Warn(e);
            await Task.Delay(pauseMs);
        }
        finally
        {
            lock (guard)
            {
                Release(piece);
                upload.InFlight = false;
                FillWindow();
            }
        }
    }

    private void Acknowledge(Upload upload, Piece piece, JsonElement response, long sent)
    {
        var offset = Connection.Member(response, "offset")?.GetInt32() ?? -1;
        var blob = Connection.Member(response, "blob");
        if (offset < 0 || (blob is null && offset >= upload.Json.Length)) throw Connection.NotFromNode();
        advanced = Now;
        window.Adjust(piece.Bytes, piece.Load, speed: Math.Min(1000, leaseMs() / 5.0) / Math.Max(advanced - sent, 1));
        renew(upload.Session, sent);
        upload.Failures = 0;
        upload.Offset = offset;
        if (blob is not null) upload.Report.TrySetResult(new Uploaded(upload.Lease, blob.Value));
    }

    // Returns the pause before the next try. Even a final rejection is repeated, because the work is done and
    // a proxy may be repaired. The leader ends that wait.
    private int LearnFrom(FanfoldException? error, Upload upload, Piece piece)
    {
        if (error is { Status: 413 } && window.LowerMaxPiece(piece.Bytes)) return 0;
        if (error is { Transient: true })
        {
            if (SaysToWait(error.Code)) toldToWait = Now;
            else window.Shrink(piece.Bytes);
            return Math.Min(TickMs * ++upload.Failures, RejectionPauseMs);
        }
        Release(piece); // a proxy may reject only this result
        FillWindow();
        return RejectionPauseMs;
    }
}

// The outcome of a request with reports. There is no error if a node has answered, even that the
// session has ended, or if the worker has ended.
internal readonly record struct Posted(bool Accepted, Exception? Error);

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
    private sealed record Failure(string Lease, Dictionary<string, object?> Error);
    private sealed record Running(Assignment Task, JobContext Context, long Deadline, string Session)
    {
        // The cluster also tells a worker to stop an attempt at its timeout, but then still accepts a result.
        internal bool IsRevoked => Context.Stopped == StopReason.Canceled && Now < Deadline - ClockLagMs;
        internal int Retries { get; set; } // of its report
        internal bool IsUploadLost { get; set; } // by the leader, as the answer to its latest report says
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
    private const int ClockLagMs = 1000; // a timeout begins a little earlier for the cluster
    private const int MaxNamedJobs = 20;
    private const int LogIntervalMs = 30_000; // of a failure that lasts
    private static readonly TimeSpan LeaveTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan QuietRetries = TimeSpan.FromSeconds(15); // a failover is shorter
    private static readonly Lock PoolSize = new();

    private readonly Dictionary<string, Handler> handlers = registered.ToDictionary(handler => handler.Name);
    private readonly Connection nodes = new(options, options.WorkerToken ?? options.Token);
    private readonly ValueCodec values = new(options);
    private readonly ConcurrentDictionary<string, Running> held = new(); // by lease, until the report is answered
    private readonly RetryPace pace = new();
    private readonly CancellationTokenSource ended = new();
    private volatile string? session;
    private long leaseUntil, nextReportWarning, unreliableUntil, stoppingSince = long.MaxValue;
    private (string Code, long Time)? loggedFailure;
    private long? outageSince;
    private Uploader uploader = null!; // from the start on

    private static long Now => Environment.TickCount64;
    private long StoppingFor => Now - Volatile.Read(ref stoppingSince);
    private bool IsUnreliable => Now < Volatile.Read(ref unreliableUntil);
    private long LeaseMs => options.Lease > TimeSpan.Zero ? Connection.Millis(options.Lease) : DefaultLeaseMs;
    private int HeartbeatMs => (int)Math.Min(2000, LeaseMs / 6); // the lease must outlast two polls

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        uploader = new(nodes, options.Namespace, () => LeaseMs, Renew, ended.Token);
        return base.StartAsync(cancellationToken);
    }

    // At the host's ShutdownTimeout, the process would end, and the jobs of unfinished uploads would run again.
    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken);
        while (ExecuteTask is { IsCompleted: false } && uploader.IsAdvancing)
        {
            await Task.Delay(20, CancellationToken.None);
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // The host cancels stoppingToken only when the web server has finished its open requests.
        using var early = lifetime?.ApplicationStopping.Register(BeginShutdown);
        using var late = stoppingToken.Register(BeginShutdown);
        using var watch = new Timer(_ => Watch(), null, 50, 50);
        var raised = options.WorkerCount > 0 && AddPoolThreads(options.WorkerCount);
        _ = SendProgressAsync();
        _ = uploader.RunAsync();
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
        Renew(polled.Session, sent);
        var reason = opened ? StopReason.Lost : StopReason.Canceled;
        foreach (var lease in polled.Cancel) held.GetValueOrDefault(lease)?.Context.Stop(reason);
        foreach (var task in polled.Tasks) Start(polled.Session, task);
        if (StoppingFor >= 0 && (opened || polled.Tasks.Length > 0)) nodes.Send(HeartbeatPath, Heartbeat("drain"));
    }

    // Is called when a node has answered a request of that session.
    private void Renew(string of, long sent)
    {
        var until = sent + LeaseMs;
        if (of == session && until > Volatile.Read(ref leaseUntil)) Volatile.Write(ref leaseUntil, until);
    }

    private void Start(string of, Assignment task)
    {
        var context = new JobContext(task.Job, task.Key, task.Attempt, task.Headers ?? []);
        var deadline = task.TimeoutMs > 0 ? Now + task.TimeoutMs : long.MaxValue;
        var running = new Running(task, context, deadline, of);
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

    private async Task ReportAsync(Running of)
    {
        var report = await of.Report.Task;
        if (report is Success success) await DeliverResultAsync(of, success);
        else await DeliverAsync(of, report);
        uploader.Forget(of.Task.Lease);
        held.TryRemove(of.Task.Lease, out _);
    }

    private async Task DeliverResultAsync(Running of, Success success)
    {
        var bytes = JsonMarshal.GetRawUtf8Value(success.Result).Length;
        var mayUpload = bytes > Uploader.Small;
        if (uploader.Admit(success.Lease, bytes) && await DeliverAsync(of, success, mayUpload)) return;
        var json = JsonMarshal.GetRawUtf8Value(success.Result).ToArray();
        var upload = new Upload(of.Session, success.Lease, json, why => WarnOfUnsentReport(of.Task, why));
        object report;
        do
        {
            report = await uploader.SendAsync(upload, of.IsRevoked);
            await DeliverAsync(of, report);
        }
        while (report is Uploaded && of.IsUploadLost);
        if (report is Uploaded or Success) return;
        logger.LogWarning("The upload of job {Job} ends, because its attempt was canceled or has failed", of.Task.Job);
    }

    // A job whose report is dropped runs again, so this waits for a proxy that rejects everything. With
    // mayUpload, it returns false instead if the report is too large.
    private async Task<bool> DeliverAsync(Running of, object report, bool mayUpload = false)
    {
        while (await PostAsync(of, [report]) is { Error: { } first })
        {
            if (mayUpload && first is FanfoldException { Status: 413 }) return false;
            if (await ConfirmAsync(of, report, first) is not ({ } error, var blamed)) break;
            if (blamed && await ReplaceAsync(of, report, error)) break;
            WarnOfUnsentReport(of.Task, error);
            await Task.Delay(Random.Shared.Next(250, 750)); // not in step with the polls
            await pace.WaitAsync(of.Retries++, default);
        }
        return true;
    }

    // Returns the last error of a rejected report, and whether its size or content is to blame.
    private async Task<(Exception? Error, bool Blamed)> ConfirmAsync(Running of, object report, Exception? error)
    {
        var job = of.Context;
        if (error is not FanfoldException) return (error, true);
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
            (_, error) = await PostAsync(of, [report]);
        }
        return (error, IsSuspect(job, error) && !IsUnreliable);
    }

    // With these statuses, a proxy may object to the content of one report, or may reject all for a moment.
    // What looks like a node's rejection needs the same confirmation, because a proxy can send it too.
    // A proxy's 200 is no rejection, so the report is held for as long as its attempt may last.
    private static bool IsSuspect(JobContext job, Exception? error) => error switch
    {
        FanfoldException { Status: 200 } => job.Stopped != StopReason.None,
        FanfoldException { Transient: false } e => e.Status is 400 or 403 or 406 or 413 || !e.FromProxy,
        _ => false,
    };

    // Fails a job whose report cannot be delivered, and returns whether a node has answered. Work that
    // has a result or a permanent error is not repeated.
    private async Task<bool> ReplaceAsync(Running of, object report, Exception why)
    {
        var permanent = report is Success or Uploaded ||
            (report is Failure failure && failure.Error["permanent"] is true);
        var (accepted, error) = await PostAsync(of, [Unreported(of.Task, why, permanent)]);
        if (accepted)
        {
            logger.LogWarning(
                "The attempt of job {Job} counts as failed, because its report was rejected: {Reason}",
                of.Task.Job, why.Message);
        }
        return error is null;
    }

    private async Task<Posted> PostAsync(Running of, object[] reports)
    {
        of.IsUploadLost = false;
        try
        {
            var body = Connection.Encode(new { session = of.Session, options.Namespace, reports });
            var response = await nodes.SendBodyAsync(
                "/v1/worker/report", body, QuietRetries, ended.Token,
                beforeRetry: () => pace.WaitAsync(of.Retries++, ended.Token));
            if (Connection.Member(response, "rejected") is not { ValueKind: JsonValueKind.Array } rejected)
            {
                return new(false, Connection.NotFromNode());
            }
            pace.Passed();
            var code = Connection.Member(rejected.EnumerateArray().FirstOrDefault(), "code");
            of.IsUploadLost = code?.ToString() == "NOT_FOUND";
            return new(rejected.GetArrayLength() == 0, null);
        }
        catch (Exception e)
        {
            var isOver = ended.IsCancellationRequested || e is FanfoldException { Code: "STALE" };
            return new(false, isOver ? null : e);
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
        if (uploader.IsAdvancing)
        {
            logger.LogWarning("The shutdown waits for uploads: the grace period of its supervisor must cover them");
        }
        while (ready().Any() && Now < deadline)
        {
            // The work of finished handlers is done, and their uploads renew the lease.
            if (uploader.IsAdvancing) deadline = Now + LeaveTimeout.TotalMilliseconds;
            await Task.Delay(20);
        }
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
