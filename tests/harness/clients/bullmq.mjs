import { appendFile } from "node:fs/promises";
import { Queue, Worker } from "bullmq";
import { ioredisOptions as connection, report, role, writeEachLine } from "./settings.mjs";

if (role === "write") {
  const queue = new Queue("jobs", { connection }).on("error", report);
  await writeEachLine((number) => queue.add("record", number));
}
new Worker("jobs", (job) => appendFile("ran.txt", `${job.data}\n`), { connection }).on("error", report);
