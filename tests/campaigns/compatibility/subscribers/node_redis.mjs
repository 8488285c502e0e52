import { createClient } from "redis";

const client = createClient({ url: `redis://127.0.0.1:${process.argv[2]}` });
// node-redis requires this listener. Without it, any lost connection ends the process.
client.on("error", (error) => console.error(String(error)));
await client.connect();
await client.subscribe("news", (message) => console.log(message));
