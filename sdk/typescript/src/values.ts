// Inputs and results as JSON. JSON.stringify and JSON.parse lose data silently in several ways,
// each of which is either avoided or an error here.
import { randomBytes } from "node:crypto";
import { FanfoldError, invalid } from "./errors";

/** The type with which a value of type `T` arrives: a `Date` becomes a string, for example. */
export type Received<T> = unknown extends T ? T
  : T extends { toJSON(): infer Json } ? Json
  : T extends bigint ? number | bigint
  : T extends string | number | boolean | null | undefined | void ? T
  : T extends ((...args: never) => unknown) | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | symbol ? never
  : { [K in keyof T]: Received<T[K]> };

/** @internal The largest value within a message, and the size of a larger one's chunks. */
export const maxInline = 256 << 10;
const maxValue = 64 << 20;

// Large numbers pass through the JSON functions as strings with this prefix. A reviver that reads their
// digits would slow down documents whose long numbers are all safe, such as times in microseconds.
const marker = randomBytes(12).toString("hex");
const marked = new RegExp(`"${marker}([^"]+)"`, "g");

const plainTags = new Set(["[object Object]", "[object String]", "[object Boolean]"]);

function replace(this: unknown, key: string, value: unknown): unknown {
  let problem: string;
  switch (typeof value) {
    case "bigint":
      return marker + value.toString();
    case "number":
      if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return value;
      // Without an exponent, the padding zeros would pass for the digits of an exact integer.
      if (Number.isFinite(value)) return marker + value.toExponential();
      problem = String(value);
      break;
    case "object":
      if (value === null) {
        if (!((this as Record<string, unknown>)[key] instanceof Date)) return value;
        problem = "an invalid Date";
      } else {
        if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return value;
        const tag = Object.prototype.toString.call(value);
        if (plainTags.has(tag)) return value;
        problem = `an object of the type ${tag.slice(8, -1)}`;
      }
      break;
    case "function":
    case "symbol":
      problem = `a ${typeof value}`;
      break;
    default:
      return value;
  }
  throw new TypeError(`${key === "" ? "it" : `its member ${JSON.stringify(key)}`} is ${problem}`);
}

/** @internal Returns the JSON of a value, or throws if that would lose data. */
export function stringify(value: unknown, what: string): string {
  let json: string;
  try {
    json = JSON.stringify(value, replace) ?? "null";
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : "a getter or toJSON method has failed";
    throw new FanfoldError("INVALID", `${what} cannot be written as JSON: ${why}`, { cause });
  }
  if (json.includes(marker)) json = json.replace(marked, "$1");
  if (exceeds(json, maxValue)) {
    throw new FanfoldError("TOO_LARGE", `${what} has ${Buffer.byteLength(json)} bytes, and the limit is ${maxValue}`);
  }
  return json;
}

const mayHaveLargeNumber = /(?:^|[:,[\s])-?(?:\d{16}|[\d.]+[eE]\+?\d{3})/;
const numberOrQuote = /"|-?\d[\d.eE+-]*/g;
const maxDigits = 4096; // the time to parse a bigint grows faster than its length

/** @internal Parses JSON. An integer that a number cannot hold exactly becomes a bigint. */
export function parse(json: string): unknown {
  if (!mayHaveLargeNumber.test(json)) return JSON.parse(json || "null");
  let rewritten = "";
  let copied = 0;
  numberOrQuote.lastIndex = 0;
  for (let match; (match = numberOrQuote.exec(json)); ) {
    const token = match[0];
    if (token === '"') {
      numberOrQuote.lastIndex = endOfString(json, match.index);
    } else if (Math.abs(Number(token)) > Number.MAX_SAFE_INTEGER) {
      const integer = /^-?\d+$/.test(token);
      if (integer ? token.length > maxDigits : !Number.isFinite(Number(token))) {
        throw invalid(`the number ${token.slice(0, 40)} is too large for JavaScript`);
      }
      if (!integer) continue;
      rewritten += `${json.slice(copied, match.index)}"${marker}${token}"`;
      copied = numberOrQuote.lastIndex;
    }
  }
  if (copied === 0) return JSON.parse(json);
  return JSON.parse(rewritten + json.slice(copied), (_, value: unknown) =>
    typeof value === "string" && value.startsWith(marker) ? BigInt(value.slice(marker.length)) : value,
  );
}

/** Returns the position after the string that starts at `start`. */
function endOfString(json: string, start: number): number {
  let at = start + 1;
  while (at < json.length && json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
  return at + 1;
}

/** @internal Reports whether a text has more than `bytes` in UTF-8. */
export function exceeds(text: string, bytes: number): boolean {
  return text.length * 3 > bytes && Buffer.byteLength(text) > bytes;
}

/** @internal Returns as much of a text as fits into `bytes` of UTF-8. */
export function clip(text: string, bytes: number): string {
  if (!exceeds(text, bytes)) return text;
  const buffer = Buffer.allocUnsafe(bytes);
  return buffer.toString("utf8", 0, buffer.write(text.slice(0, bytes + 1)));
}
