// Like a web server, this client shares one connection among requests that read and then write.

import Redis from "ioredis";
import { ioredisOptions, report, writeEachLine } from "./settings.mjs";

const SESSIONS = Array.from({ length: 10 }, (_, number) => `session:${number}`);
const client = new Redis(ioredisOptions).on("error", report);

const visit = async (session) => {
  const [read, write] = await Promise.allSettled([client.get(session), client.incr(session)]);
  if (read.status === "rejected") throw `failed read: ${read.reason}`;
  if (write.status === "rejected") throw write.reason;
  if (Number(read.value) !== write.value - 1) throw `failed read: ${read.value} before ${write.value}`;
};

await writeEachLine(
  (key, number) => Promise.all([...SESSIONS.map(visit), client.rpush(key, number)]),
  (key) => client.lpop(key),
);
