// The store of express-rate-limit gives no two requests the same count.

const Redis = require("ioredis");
const { RedisStore } = require("rate-limit-redis");
const { port, checkSale } = require("../turns");

const LIMIT = 500;
const redis = new Redis(port);
const store = new RedisStore({ sendCommand: (...words) => redis.call(...words) });

(async () => {
  await store.init({ windowMs: 3600 * 1000 });
  await checkSale(LIMIT, async () => {
    const { totalHits } = await store.increment("user");
    return totalHits > LIMIT ? null : LIMIT - totalHits;
  });
})();
