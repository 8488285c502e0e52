import { ioredisOptions, report, role, writeEachLine } from "./settings.mjs";

const { default: Redis } = await import(process.env.IOREDIS ?? "ioredis");
const client = new Redis(ioredisOptions).on("error", report);
if (role === "write") await writeEachLine((key, number) => client.rpush(key, number), (key) => client.lpop(key));
client.on("message", (_, message) => console.log(message));
await client.subscribe("news");
