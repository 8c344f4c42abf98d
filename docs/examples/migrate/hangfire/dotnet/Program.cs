// The code of docs/migrate/hangfire.md. .ci/dotnet runs it, and checks what it prints.
using Fanfold;

var builder = Host.CreateApplicationBuilder(args);
builder.Services
    .AddFanfold()
    .AddJobHandler(Billing.Send, (Billing billing, Invoice invoice, JobContext job) => billing.SendAsync(invoice, job.Cancellation));
using var host = builder.Build();
await host.StartAsync();
var jobs = host.Services.GetRequiredService<FanfoldClient>();

var now = await jobs.EnqueueAsync(Billing.Send, new Invoice(7));
var later = await jobs.EnqueueAsync(Billing.Send, new Invoice(8), delay: TimeSpan.FromSeconds(1));
await jobs.AddOrUpdateRecurringAsync("rent", Billing.Send, new Invoice(9), "0 8 1 * *", TimeZoneInfo.Utc);

var triggered = await jobs.CallAsync("TriggerSchedule", new { name = "rent" });
foreach (var id in new[] { now, later, triggered.GetProperty("id").GetString()! }) await jobs.ResultAsync<object>(id);
await jobs.RemoveRecurringAsync("rent");
await jobs.RemoveRecurringAsync("rent");
await host.StopAsync();

record Invoice(int Number);

class Billing(ILogger<Billing> logger)
{
    public static readonly JobType<Invoice> Send = new("invoice.send", Queue: "mail", Attempts: 11);

    public async Task SendAsync(Invoice invoice, CancellationToken cancel)
    {
        await Task.Delay(100, cancel);
        logger.LogInformation("Sent invoice {Number}", invoice.Number);
    }
}
