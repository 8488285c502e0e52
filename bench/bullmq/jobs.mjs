// Usage: node jobs.mjs PORT WARMUP_JOBS JOBS CONCURRENCY
// Adds and processes jobs concurrently, and prints the completed jobs per second.
import { Queue, Worker } from "bullmq";

const [port, warmupJobs, jobs, concurrency] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };
const data = { value: "v".repeat(100) };

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function jobsPerSecond(name, count) {
  const queue = new Queue(name, { connection }).on("error", fail);
  const worker = new Worker(name, async () => {}, { connection, concurrency }).on("error", fail);
  worker.on("failed", (_job, error) => fail(error));
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  let added = 0;
  let completed = 0;
  const done = new Promise((resolve) => {
    worker.on("completed", () => ++completed === count && resolve());
  });
  async function produce() {
    while (added++ < count) await queue.add("job", data, { removeOnComplete: true });
  }
  const start = performance.now();
  await Promise.all([done, ...Array.from({ length: concurrency }, produce)]);
  const seconds = (performance.now() - start) / 1000;
  await Promise.all([queue.close(), worker.close()]);
  return count / seconds;
}

await jobsPerSecond("warmup", warmupJobs);
console.log(await jobsPerSecond("jobs", jobs));
