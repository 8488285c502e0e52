import Redis from "ioredis-5";

const client = new Redis(Number(process.argv[2]), "127.0.0.1");
client.on("message", (_, message) => console.log(message));
await client.subscribe("news");
