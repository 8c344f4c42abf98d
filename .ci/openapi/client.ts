// Submits a job, runs it as a worker and reads its result, using only generated types.
import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { paths } from "./schema.js";

const api = createClient<paths>({ baseUrl: `http://${process.env.FANFOLD_ADDR}` });

function data<T>(response: { data?: T; error?: unknown }): T {
  assert(response.data !== undefined, JSON.stringify(response.error));
  return response.data;
}

const job = data(await api.POST("/v1/jobs", { body: { task: "double", input: 21 } }));
const poll = data(
  await api.POST("/v1/worker/poll", {
    body: { worker: "typescript", tasks: ["double"], queues: { default: 1 }, waitMs: 10_000 },
  }),
);
const [task] = poll.tasks;
data(
  await api.POST("/v1/worker/report", {
    body: { session: poll.session, reports: [{ lease: task.lease, result: Number(task.input) * 2 }] },
  }),
);
const result = data(
  await api.GET("/v1/jobs/{id}/result", { params: { path: { id: job.id }, query: { waitMs: 10_000 } } }),
);
assert.equal(result, 42);

const status = data(await api.POST("/fanfold.v1.Fanfold/GetJob", { body: { id: job.id } }));
assert.equal(status.job?.state, "SUCCESS");
console.log("the generated client ran a job");
