// Three node-redis clients share a rate limit. Each round uses up the limit of one user, who must
// still be refused after the next kill.

import assert from "node:assert/strict";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { createClient } from "redis";
import { connection, runRounds, waitUntil } from "./rounds.mjs";

const LIMIT = 100;
const clients = [];
// Connecting sequentially puts the clients on different nodes.
while (clients.length < 3) {
  clients.push(await createClient({ socket: connection }).on("error", console.error).connect());
}

// Returns the number of requests that were allowed before the first refusal.
const consumeAll = async (storeClient, user) => {
  const options = { storeClient, useRedisPackage: true, points: LIMIT, duration: 3600 };
  const limiter = new RateLimiterRedis(options);
  let allowed = 0;
  try {
    for (; allowed <= LIMIT; allowed += 1) await limiter.consume(`user ${user}`);
  } catch (error) {
    if (!(error instanceof RateLimiterRes)) throw error;
  }
  return allowed;
};

await runRounds(async (round) => {
  for (const client of clients) {
    await waitUntil("the client has reconnected", () => client.ping().catch(() => false));
    if (round > 1) assert.equal(await consumeAll(client, round - 1), 0);
  }
  const allowed = await Promise.all(clients.map((client) => consumeAll(client, round)));
  assert.equal(allowed.reduce((sum, each) => sum + each), LIMIT);
});
