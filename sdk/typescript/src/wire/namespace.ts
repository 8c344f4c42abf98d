// Most requests have a namespace field at the top. Some have it in a nested message, or not at all.
const nested: [RegExp, string][] = [
  [/^SubmitJobs$/, "jobs"],
  [/^SetSchedule$/, "schedule"],
  [/^PollWork$/, "hello"],
  [/Limit$/, "limit"],
  [/(Queue|Webhook)$/, "name"],
];
const without = /Budget|Node|Token|Namespace|Append|^(PutChunk|SaveTask|TellJob|ClusterStatus|TransferLeadership|FinishUpgrade|ResumeCluster|HashState)$/;

/** Puts a client's namespace into a request that names none. */
export function inNamespace(method: string, request: object, namespace: string): object {
  if (without.test(method)) return request;
  const fill = (part: unknown): object => (Array.isArray(part) ? part.map(fill) : { namespace, ...(part as object) });
  const field = nested.find(([methods]) => methods.test(method))?.[1];
  return field ? { ...request, [field]: fill((request as Record<string, unknown>)[field]) } : fill(request);
}
