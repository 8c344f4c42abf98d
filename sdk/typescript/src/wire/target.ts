// Where the cluster is, and how to authenticate to it.
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";
import type { ClientOptions } from "../client";
import { FanfoldError, invalid } from "../errors";

/** It is plain data, so that it can be sent to a worker's thread. */
export interface Target {
  urls: string[];
  certificates: string;
  token: string;
  workerToken: string;
  namespace: string;
}

export function targetOf(options: ClientOptions, env = process.env): Target {
  const given = options.address ?? (env.FANFOLD_ADDR || undefined);
  const context = given === undefined && env.FANFOLD_CONTEXT ? readContext(env.FANFOLD_CONTEXT, env) : {};
  const address = given ?? (context.address || "127.0.0.1:7400");
  const certificates = options.certificates ?? (env.FANFOLD_TLS || context.tls || "");
  const token = (options.token ?? (env.FANFOLD_TOKEN || context.token || "")).trim();
  const workerToken = (options.workerToken ?? env.FANFOLD_WORKER_TOKEN ?? "").trim();
  if (/[^\x20-\x7e]/.test(token + workerToken)) {
    throw invalid("the token contains invalid characters: pass it exactly as `fanfold token create` printed it");
  }
  const addresses = typeof address === "string" ? address.split(/[\s,]+/).filter(Boolean) : address;
  if (addresses.length === 0) throw invalid("no address given: pass the host:port of at least one node");
  const urls = addresses.map((one) => {
    // With a token, no scheme means TLS. A node's rejection would come when the token has crossed the network.
    const url = baseUrl(one, certificates !== "" || (token + workerToken !== "" && !isLoopback(one)));
    if (!url) throw invalid(`address "${one}" is not host:port or a URL such as https://jobs.example.org/fanfold`);
    if (certificates && url.startsWith("http:")) throw invalid(`address "${one}" does not use TLS, but certificates are set`);
    return url;
  });
  if (certificates) secureContext(certificates); // report a wrong directory now
  return { urls, certificates, token: token || workerToken, workerToken: workerToken || token, namespace: options.namespace || "default" };
}

/** Returns the URL under which an address serves the API, or "" if the address is malformed. */
export function baseUrl(address: string, secure: boolean): string {
  const bare = !address.includes("://");
  const text = bare ? `${secure ? "https" : "http"}://${address}` : address;
  if (!/^https?:/.test(text) || !URL.canParse(text) || (bare && !/:\d+(\/|$)/.test(address))) return "";
  const url = new URL(text);
  return url.username || url.password || url.search || url.hash ? "" : url.origin + url.pathname.replace(/\/+$/, "");
}

/** Names are not resolved, because DNS may give another answer when the client connects. */
function isLoopback(address: string): boolean {
  return /^(localhost|\[::1\]|127(\.\d+){3})$/.test(URL.parse(`http://${address}`)?.hostname ?? "");
}

interface Context {
  address?: string;
  tls?: string;
  token?: string;
}

/** Reads what `fanfold context set` has stored. */
function readContext(name: string, env: NodeJS.ProcessEnv): Context {
  let directory = env.XDG_CONFIG_HOME || join(homedir(), ".config");
  if (process.platform === "darwin") directory = join(homedir(), "Library", "Application Support");
  if (process.platform === "win32") directory = env.APPDATA ?? "";
  const path = env.FANFOLD_CONTEXTS || join(directory, "fanfold", "contexts.json");
  let cause: unknown;
  try {
    const { contexts } = JSON.parse(readFileSync(path, "utf8")) as { contexts: Record<string, Context> };
    if (Object.hasOwn(contexts, name)) return contexts[name]!;
  } catch (error) {
    cause = error;
  }
  throw new FanfoldError("INVALID", `FANFOLD_CONTEXT: there is no context "${name}" in ${path}`, { cause });
}

const lastValid = new Map<string, SecureContext>();

/** Reads a directory of `fanfold tls init`. It is called for each connection, to pick up renewals. */
export function secureContext(directory: string): SecureContext {
  const read = (name: string): Buffer | undefined => {
    try {
      return readFileSync(join(directory, name));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  };
  try {
    const files = { ca: read("ca.crt"), cert: read("tls.crt"), key: read("tls.key") };
    if (!files.ca && !files.cert) throw new Error("it has neither ca.crt nor tls.crt; create it with `fanfold tls init`");
    if (files.cert && !files.key) throw new Error("it has tls.crt but no tls.key");
    lastValid.set(directory, createSecureContext(files));
  } catch (cause) {
    // Otherwise a renewal is half done, and the previous files still work.
    if (!lastValid.has(directory)) throw new FanfoldError("TLS", `certificates in ${directory}: ${(cause as Error).message}`, { cause });
  }
  return lastValid.get(directory)!;
}
