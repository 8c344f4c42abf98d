// Builds the graph of a workflow (docs/reference/graphs.md).
import { FanfoldError, invalid } from "./errors";
import { stringify } from "./values";

const maxGraph = 1 << 20;

interface Graph {
  steps: Map<string, object>;
}

declare const valueType: unique symbol;

/** A placeholder for a value that exists only when a job runs: its input, or a step's result. */
export interface Ref<T> {
  readonly [valueType]: T;
  /** Selects a member of the value. A missing one is null. */
  get<K extends keyof T & (string | number)>(key: K): Ref<T[K]>;
}

/** What each placeholder stands for. As properties, these could pass for members of the value. */
const placeholders = new WeakMap<object, { graph: Graph; expression: object }>();

function noValue(advice: string): never {
  throw invalid(`a placeholder has no value while the workflow is built: ${advice}`);
}

const computed = (): never => noValue("compute with it in a task");
const listed = (): never => noValue("select each member with get, or pass the whole value to a task");

/** Returns a placeholder. Treating it as its value throws, where JavaScript would see an empty object. */
function placeholder<T>(graph: Graph, expression: object): Ref<T> {
  const methods = {
    get(...keys: unknown[]): Ref<unknown> {
      const [key] = keys;
      if (keys.length !== 1 || (typeof key !== "string" && typeof key !== "number")) throw invalid("get takes one name or index");
      return placeholder(graph, { op: "pick", of: expression, at: `/${String(key).replaceAll("~", "~0").replaceAll("/", "~1")}` });
    },
    toJSON(): never {
      throw invalid("a placeholder can be a step's whole input or a member of a plain object, but not part of an array");
    },
    [Symbol.toPrimitive]: computed,
    [Symbol.iterator]: (): never => noValue("select an item with get, or run a task for each with its map"),
  };
  const ref = new Proxy(methods, {
    get: (target, key): unknown =>
      typeof key === "symbol" || Object.hasOwn(target, key) ? Reflect.get(target, key) : noValue(`use get(${JSON.stringify(key)})`),
    has: listed,
    ownKeys: listed,
    getOwnPropertyDescriptor: listed,
    set: computed,
    defineProperty: computed,
    deleteProperty: computed,
  });
  placeholders.set(ref, { graph, expression });
  return ref as unknown as Ref<T>;
}

/** A constant, a placeholder, or an object of those. */
export type Arg<T> = T | Ref<T> | (T extends readonly unknown[] ? never : T extends object ? { [K in keyof T]: Arg<T[K]> } : never);

/** The type that results from replacing the placeholders in `T` with their values. */
export type Resolved<T> = T extends Ref<infer Value> ? Value : T extends object ? { [K in keyof T]: Resolved<T[K]> } : T;

let building: Graph | undefined;

/** @internal Calls `build`, and returns the JSON of the steps that it has added. */
export function buildGraph(name: string, build: (input: Ref<never>) => unknown): string {
  const outer = building;
  const graph = (building = { steps: new Map<string, object>() });
  try {
    const output = build(placeholder(graph, { op: "input" }));
    if (output instanceof Promise) {
      output.catch(() => {}); // its later steps fail for the same reason
      throw invalid(`the function of workflow ${name} must not be async: it only describes the steps`);
    }
    if (graph.steps.size === 0) throw invalid(`workflow ${name} has no steps`);
    const json = stringify({ v: 1, name, steps: [...graph.steps.values()], output: expressionOf(output, graph) }, "the graph");
    if (json.length > maxGraph) throw new FanfoldError("TOO_LARGE", `the graph of ${name} exceeds 1 MiB: use map for long lists`);
    return json;
  } finally {
    building = outer;
  }
}

/** @internal Adds a step to the graph that is being built. */
export function addStep<Out>(kind: "task" | "map", task: string, input: unknown, options: object): Ref<Out> {
  if (!building) throw invalid(`a step of ${task} must be created inside the function of a workflow; to run the task, call add`);
  let name = task;
  for (let n = building.steps.size + 1; building.steps.has(name); n++) name = `${task}-${n}`;
  building.steps.set(name, { name, kind, task, input: expressionOf(input, building), options });
  return placeholder(building, { op: "step", step: name });
}

function expressionOf(value: unknown, graph: Graph): object {
  const known = placeholders.get(value as object);
  if (known) {
    if (known.graph !== graph) throw invalid("a placeholder belongs to another workflow");
    return known.expression;
  }
  if (!hasRef(value, new Set())) return { op: "const", value: value ?? null };
  const members = Object.entries(value as object).filter(([, member]) => member !== undefined);
  return { op: "object", fields: members.map(([name, member]) => ({ name, of: expressionOf(member, graph) })) };
}

function hasRef(value: unknown, seen: Set<unknown>): boolean {
  if (placeholders.has(value as object)) return true;
  if (typeof value !== "object" || value === null || Array.isArray(value) || seen.has(value)) return false;
  seen.add(value);
  return Object.values(value).some((member) => hasRef(member, seen));
}
