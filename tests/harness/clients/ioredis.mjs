import { ioredisOptions, key, report, role, writeEachLine } from "./settings.mjs";

const { default: Redis } = await import(process.env.IOREDIS ?? "ioredis");
const client = new Redis(ioredisOptions).on("error", report);
if (role === "write") await writeEachLine((number) => client.rpush(key, number));
client.on("message", (_, message) => console.log(message));
await client.subscribe("news");
