using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using Fanfold;

internal static class ValueTests
{
    private sealed record Mail(string Subject)
    {
        public List<string> To { get; } = [];
        public List<string> Copies { get; } = ["archive"];
        public List<string> Tags { get; set; } = ["new"];
        public ISet<int> Flags { get; } = new HashSet<int> { 1 };
        public Dictionary<string, Mail> Replies { get; } = [];
        public List<string> Everyone => [.. To, .. Copies];
        public IList<string> Recipients => To;
        public ReadOnlyCollection<string> View => To.AsReadOnly();
        public ReadOnlyCollection<int> Fixed { get; } = new([1]);
        public (int, string) Pair { get; set; } = (1, "a");
        public DateTime Date { get; set; } = DateTime.Now;
        public byte[] Body { get; set; } = [1, 2];
        public ImmutableArray<decimal> Prices { get; set; } = [1.10m];
        public JsonNode Extra { get; set; } = new JsonObject { ["a"] = 1 };
        [JsonIgnore]
        public Guid Local { get; } = Guid.NewGuid();
    }

    private record Animal(string Name);
    private sealed record Dog(string Name, int Tricks) : Animal(Name);

    private sealed class Order
    {
        private readonly List<int> lines = [];

        public int Total { get; private set; }
        public IReadOnlyList<int> Lines => lines;
        public IEnumerable<int> Doubled => lines.Select(price => 2 * price);
        public TimeSpan Age => DateTime.UtcNow - DateTime.UnixEpoch;
        public List<Animal> Pets { get; set; } = [];
        public Dictionary<string, object> Notes { get; set; } = [];
        public Order? Parent { get; set; }

        public void Add(int price)
        {
            lines.Add(price);
            Total += price;
        }
    }

    private sealed record Computed(int Number)
    {
        public List<IComparable> Keys { get; } = [Number];
    }

    private sealed class Notice
    {
        internal static readonly List<string> Admins = ["admin"];

        public List<string> To => Only ?? Admins;
        public List<string>? Only { get; set; }
        public List<string> Copies { get; private set; } = Admins;
        public HashSet<string> Tags { get; } = new(StringComparer.OrdinalIgnoreCase);
        public bool Urgent => Tags.Contains("URGENT");

        public void CopyTo(string name) => Copies = [name];
    }

    public static async Task GetOnlyCollectionsArriveOnce(App app)
    {
        var echo = app.Handle(new JobType<Mail>("echo"), mail => mail);
        await app.StartAsync();
        var sent = new Mail("hi") { To = { "a", "b" }, Copies = { "c" }, Replies = { ["a"] = new("re") } };
        sent.Replies["a"].To.Add("d");
        sent.Flags.Clear();
        Check.Equal(sent, await app.Jobs.ResultAsync<Mail>(await app.Jobs.EnqueueAsync(echo, sent)));
    }

    public static async Task FillingKeepsSharedCollectionsAndComparers(App app)
    {
        var echo = app.Handle(new JobType<Notice>("echo"), notice => notice);
        await app.StartAsync();
        var sent = new Notice { Only = ["customer"], Tags = { "urgent" } };
        sent.CopyTo("sales");
        Check.Equal(sent, await app.Jobs.ResultAsync<Notice>(await app.Jobs.EnqueueAsync(echo, sent)));
        Check.Equal(["admin"], Notice.Admins);
    }

    public static async Task EachLossIsRejected(App app)
    {
        var dog = new Dog("Rex", 2);
        var order = new Order { Pets = { dog }, Notes = { ["count"] = 1 } };
        order.Add(5);
        var enqueued = app.Jobs.EnqueueAsync(new JobType<Order>("order"), order);
        await Check.Fails("INVALID", enqueued);
        var paths = Regex.Matches(enqueued.Exception!.Message, @"([\w.\[\]]+) does not survive");
        Check.Equal(
            ["Order.Doubled", "Order.Lines", "Order.Notes[]", "Order.Pets[]", "Order.Total"],
            paths.Select(match => match.Groups[1].Value).Order().ToArray());
        var walk = new JobType<Animal>("walk");
        await Check.Fails("INVALID", Task.Run(() => app.Jobs.AddOrUpdateRecurringAsync("w", walk, dog, "@daily")));
    }

    private sealed record Invoice(int Cents, string? Note, int Copies = 1);

    public static async Task ARenamedPropertyFailsTheJobAndAnAddedOneDoesNot(App app)
    {
        app.Handle(new JobType<Invoice>("bill"), invoice => invoice.Cents);
        await app.StartAsync();
        async Task<int> Bill(string json) => await app.Jobs.ResultAsync<int>(
            await app.Jobs.EnqueueAsync(new JobType<JsonElement>("bill"), JsonElement.Parse(json)));
        await Check.Fails("JOB_FAILED", Bill("""{"amount": 500}"""));
        Check.Equal(500, await Bill("""{"cents": 500, "currency": "EUR"}"""));
    }

    public static async Task ACollectionThatCannotBeFilledFailsNoJob(App app)
    {
        var type = app.Handle(new JobType<Computed>("number", Attempts: 1), input => input.Number);
        await app.StartAsync();
        Check.Equal(7, await app.Jobs.ResultAsync<int>(await app.Jobs.EnqueueAsync(type, new Computed(7))));
    }

    public static async Task ALazySequenceRunsOnce(App app)
    {
        var calls = 0;
        await app.Jobs.EnqueueAsync(new JobType<IEnumerable<int>>("sum"), Enumerable.Range(0, 3).Select(_ => ++calls));
        Check.Equal(3, calls);
    }

    public static async Task ACyclicResultDoesNotRepeatTheWork(App app)
    {
        var order = new Order();
        order.Parent = order;
        var charge = app.Handle(new JobType<int>("charge", Attempts: 2), price =>
        {
            order.Add(price);
            return order;
        });
        await app.StartAsync();
        await Check.Fails("JOB_FAILED", app.Jobs.ResultAsync<object>(await app.Jobs.EnqueueAsync(charge, 5)));
        Check.Equal(5, order.Total);
    }
}
