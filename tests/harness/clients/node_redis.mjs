import { createClient, createSentinel } from "redis";
import { password, report, role, sentinels, url, writeEachLine } from "./settings.mjs";

const timeouts = process.env.TIMEOUTS && {
  pingInterval: 5000,
  socket: { connectTimeout: 2000, socketTimeout: 15000, reconnectStrategy: 500 },
};
const client = sentinels
  ? createSentinel({
      name: "mymaster",
      sentinelRootNodes: sentinels,
      nodeClientOptions: { password },
      sentinelClientOptions: { password },
    })
  : createClient({ url, ...timeouts });
// node-redis requires this listener. Without it, any lost connection ends the process.
client.on("error", report);
await client.connect();
if (role === "write") await writeEachLine((key, number) => client.rPush(key, number), (key) => client.lPop(key));
await client.subscribe("news", (message) => console.log(message));
