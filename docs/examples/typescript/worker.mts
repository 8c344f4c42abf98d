import { bill, ff, paint } from "./tasks.mts";

const worker = ff.worker([paint, bill], { concurrency: 50 });
worker.on("error", (error) => {
  console.error(error);
  process.exit(1); // in a web server, leave this listener out
});
process.once("SIGTERM", () => worker.close());
