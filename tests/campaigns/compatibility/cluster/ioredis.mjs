import assert from "node:assert";
import { createInterface } from "node:readline";
import Redis from "ioredis";

const nodes = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));
// Without this option, ioredis emits no smessage events, whatever the server.
const client = new Redis.Cluster(nodes, { shardedSubscribers: true });
for await (const round of createInterface(process.stdin)) {
  assert.equal(await client.incr("commands"), round);
  assert.equal(await client.get("commands"), round);
  const replies = await client.multi().incr("{tag}a").incr("{tag}b").exec();
  assert.deepEqual(replies.flat(), [null, round, null, round]);
  assert.equal(await client.eval("return redis.call('INCR', KEYS[1])", 1, "scripts"), round);
  const channel = `round-${round}`;
  const message = new Promise((resolve) => client.once("smessage", (_, text) => resolve(text)));
  await client.ssubscribe(channel);
  await client.spublish(channel, "hello");
  assert.equal(await message, "hello");
  await client.sunsubscribe(channel);
  console.log("ok");
}
process.exit();
