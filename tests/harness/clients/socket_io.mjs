// Each role is a Socket.IO server. One broadcasts the numbers, and a client of the other prints them.

import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";
import { createAdapter } from "@socket.io/redis-adapter";
import Redis from "ioredis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { ioredisOptions, report, role, writeEachLine } from "./settings.mjs";

const connect = () => new Redis(ioredisOptions).on("error", report);
const http = createServer();
const server = new Server(http, { adapter: createAdapter(connect(), connect()) });
// A broadcast has no reply to wait for. Without the pause, the numbers would go out in short bursts.
if (role === "write") await writeEachLine((number) => setTimeout(10, server.emit("news", number)));
await once(http.listen(0, "127.0.0.1"), "listening");
io(`http://127.0.0.1:${http.address().port}`).on("news", (number) => console.log(number));
