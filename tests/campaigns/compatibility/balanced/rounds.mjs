// The protocol between a program and rolling_kills.py.

import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

const TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 50;

export const connection = { host: "127.0.0.1", port: Number(process.argv[2]) };

// Calls `check` with the number of each round that the runner requests.
export const runRounds = async (check) => {
  for await (const line of createInterface(process.stdin)) {
    await check(Number(line));
    console.log("ok");
  }
  process.exit();
};

export const waitUntil = async (description, condition) => {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`timed out waiting until ${description}`);
    await setTimeout(POLL_INTERVAL_MS);
  }
};
