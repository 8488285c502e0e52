import { createInterface } from "node:readline";

export const role = process.argv[2];
export const url = process.env.REDIS_URL;
export const { hostname: host, port, password } = new URL(url);
export const sentinels = process.env.SENTINELS?.split(",").map((host) => ({ host, port: 26379 }));

export const ioredisOptions = {
  password,
  ...(sentinels ? { sentinels, name: "mymaster", sentinelPassword: password } : { host, port }),
  ...(process.env.TIMEOUTS && { connectTimeout: 2000, socketTimeout: 15000, keepAlive: 5000 }),
};

export const report = (error) => console.error(`error: ${error}`);

export const writeEachLine = async (write, pop) => {
  for await (const line of createInterface(process.stdin)) {
    const words = line.split(" ");
    const reply =
      pop && words.length === 1
        ? pop(line).then((element) => `ok ${element ?? ""}`)
        : write(...words).then(() => "ok");
    console.log(await reply.catch((error) => JSON.stringify(String(error))));
  }
  process.exit();
};
