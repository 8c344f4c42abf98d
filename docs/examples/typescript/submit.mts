import { paint, renovate } from "./tasks.mts";

const job = await paint.add({ name: "hall", area: 12 }, { delay: "1s" });
console.log((await job.result({ timeout: "1m" })).cents); // 3000

const house = await renovate.add([{ name: "hall", area: 12 }, { name: "bath", area: 4 }]);
console.log(await house.result()); // 4000
