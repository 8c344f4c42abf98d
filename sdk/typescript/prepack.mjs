// Builds the package for `npm pack`, also in a fresh clone. It removes the tools that it has
// installed, because Go's tools would walk through node_modules.
import { execSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";

const installed = existsSync("node_modules");
const run = (command) => execSync(command, { stdio: ["ignore", 2, 2] }); // stdout is for the package's name
try {
  if (!installed) run("npm ci --include=dev --no-dry-run --ignore-scripts --no-audit --no-fund --prefer-offline");
  run("npm run --silent build");
} finally {
  if (!installed) rmSync("node_modules", { recursive: true, force: true });
}
