import { bill, ff, paint } from "./tasks.mjs";

const worker = ff.worker([paint, bill], { concurrency: 50 });
process.once("SIGTERM", () => worker.close());
