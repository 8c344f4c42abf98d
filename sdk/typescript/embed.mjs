// Writes the module that src/worker/thread-source.d.ts declares. It runs after tsc.
import { writeFileSync } from "node:fs";
import { buildSync } from "esbuild";

const [{ text }] = buildSync({ entryPoints: ["dist/worker/thread.js"], bundle: true, platform: "node", write: false }).outputFiles;
writeFileSync("dist/worker/thread-source.js", `exports.source = ${JSON.stringify(text)};\n`);
