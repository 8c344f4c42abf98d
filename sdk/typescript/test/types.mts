// Compiled against the installed package and never run: each marked line must be a type error.
import { Fanfold, type Ref } from "fanfold";

const ff = new Fanfold();
const stamp = ff.task("stamp", async (order: { id: number | bigint; tags?: string[] }) => ({ ...order, at: new Date() }));
const length = ff.task("length", {}, (text: string, { attempt }) => text.length + attempt);
const ping = ff.task("ping", () => {});
const remote = ff.task<string, number>("remote", { queue: "elsewhere" });
ff.task("anything", (input: unknown) => input);
ff.worker([stamp, length, ping]);

const at: string = (await (await stamp.add({ id: 1n })).result()).at;
await ping.add();
await remote.addBulk([at], (text) => ({ key: text, attempts: 1 }));
const flow = ff.workflow("flow", (ids: Ref<number[]>) => ({ n: length.step(stamp.step({ id: ids.get(0) }).get("at")) }));
(await (await flow.add([1])).result()).n satisfies number;

// @ts-expect-error the input has another type
await length.add(5);
// @ts-expect-error the input is missing
await length.add();
// @ts-expect-error there is no such unit
await length.add("", { delay: "5 weeks" });
// @ts-expect-error a workflow's steps have their own attempts
await flow.add([1], { attempts: 1 });
// @ts-expect-error a Date arrives as a string
ff.task("date", (input: { at: Date }) => input.at.getTime());
// @ts-expect-error a small bigint arrives as a number
ff.task("bigint", {}, (id: bigint) => id + 1n);
// @ts-expect-error the first step's result does not fit the second
ff.workflow("mismatch", (text: Ref<string>) => length.step(length.step(text)));
// @ts-expect-error the items do not fit
ff.workflow("items", (numbers: Ref<number[]>) => length.map(numbers));
