// A Fanfold worker for Node.js 18 or later, without dependencies: node worker.mjs
const address = process.env.FANFOLD_ADDR ?? "http://127.0.0.1:7400";
const handlers = {
  "node.shout": async (input, { signal }) => {
    signal.throwIfAborted(); // pass the signal to whatever takes long
    return { text: input.text.toUpperCase() };
  },
};

const running = new Map(); // AbortController by lease
let session;

// Every request is safe to repeat, and a proxy may send one to a frozen node.
async function post(path, body) {
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${process.env.FANFOLD_TOKEN ?? ""}` };
  for (;;) {
    try {
      const signal = AbortSignal.timeout((body.waitMs ?? 0) + 3000);
      const response = await fetch(`${address}/v1/worker/${path}`, { method: "POST", headers, body: JSON.stringify(body), signal });
      if (response.status < 500 && response.status !== 429) return await response.json();
    } catch (error) {
      console.warn(`${path}: ${error.message}`);
    }
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

async function run(task) {
  const controller = new AbortController();
  running.set(task.lease, controller);
  const report = { lease: task.lease };
  try {
    report.result = await handlers[task.task](task.input, { ...task, signal: controller.signal });
  } catch (error) {
    report.error = { type: error.name, message: error.message, stack: error.stack };
  }
  const response = await post("report", { session, reports: [report] });
  if (response.code || response.rejected.length) console.warn("report rejected:", response);
  running.delete(task.lease); // only now, or the next poll would return the task again
}

for (;;) { // a poll is also a heartbeat
  const response = await post("poll", {
    session, worker: `node-${process.pid}`, tasks: Object.keys(handlers), queues: { default: 8 },
    running: [...running.keys()], waitMs: 2000,
  });
  if (response.code) throw new Error(response.message);
  session = response.session;
  for (const lease of response.cancel) running.get(lease)?.abort();
  response.tasks.forEach(run);
}
