import { createInterface } from "node:readline";

export const [role, key] = process.argv.slice(2);
export const url = process.env.REDIS_URL;
export const { hostname: host, port, password } = new URL(url);
export const sentinels = process.env.SENTINELS?.split(",").map((host) => ({ host, port: 26379 }));

export const ioredisOptions = {
  password,
  ...(sentinels ? { sentinels, name: "mymaster", sentinelPassword: password } : { host, port }),
  ...(process.env.TIMEOUTS && { connectTimeout: 2000, socketTimeout: 15000, keepAlive: 5000 }),
};

export const report = (error) => console.error(`error: ${error}`);

export const writeEachLine = async (write) => {
  for await (const number of createInterface(process.stdin)) {
    console.log(await write(number).then(() => "ok", (error) => JSON.stringify(String(error))));
  }
  process.exit();
};
