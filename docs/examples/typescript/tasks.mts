import { Fanfold, Permanent, type Ref } from "fanfold";

export const ff = new Fanfold(); // reads FANFOLD_ADDR

type Room = { name: string; area: number };

export const paint = ff.task("paint", { attempts: 3, timeout: "30s" }, async (room: Room, { log }) => {
  if (room.area <= 0) throw new Permanent(`${room.name} has no walls`);
  log("painting %s", room.name);
  return { cents: room.area * 250 };
});

export const bill = ff.task("bill", (costs: { cents: number }[]) => costs.reduce((sum, cost) => sum + cost.cents, 0));

export const renovate = ff.workflow("renovate", (rooms: Ref<Room[]>) => bill.step(paint.map(rooms)));
