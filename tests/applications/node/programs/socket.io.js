// Two servers on two nodes: what one of them sends to a room reaches the other's client, in order.

const { once } = require("node:events");
const { createServer } = require("node:http");
const { createAdapter } = require("@socket.io/redis-adapter");
const Redis = require("ioredis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { check, haveTheLeaderKilled, otherPort, port } = require("../turns");

const MESSAGES = 200;

// A server that uses the node at `nodePort`, and a client of it in the room.
const join = async (nodePort) => {
  const subscriber = new Redis(nodePort);
  const http = createServer().listen(0, "127.0.0.1");
  const server = new Server(http, { adapter: createAdapter(new Redis(nodePort), subscriber) });
  server.on("connection", (socket) => {
    socket.join("room");
    socket.on("say", (number) => socket.to("room").emit("said", number));
  });
  await once(http, "listening");
  await subscriber.ping(); // answered after the adapter's subscriptions
  const client = io(`http://127.0.0.1:${http.address().port}`);
  const heard = [];
  client.on("said", (number) => heard.push(number));
  await once(client, "connect");
  return { client, heard };
};

const talk = async (members, from, to) => {
  for (let number = from; number < to; number += 1) {
    for (const { client } of members) client.emit("say", number);
  }
  for (const { client, heard } of members) {
    while (heard.length < to) await once(client, "said");
  }
};

(async () => {
  const members = [await join(port), await join(otherPort)];
  await talk(members, 0, MESSAGES / 2);
  await haveTheLeaderKilled();
  await talk(members, MESSAGES / 2, MESSAGES);
  const heard = members.flatMap((member) => member.heard.map((number, place) => number === place));
  const right = heard.filter(Boolean).length;
  check(right === 2 * MESSAGES, `${right} of ${2 * MESSAGES} messages crossed over in order`);
})();
