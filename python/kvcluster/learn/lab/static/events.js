// Node log events and user actions, newest first.
import { addHtml, byId } from "./dom.js";

const MAX_EVENTS = 200;
const list = byId("events");
let lastNumber = -1;

export function renderEvents(events) {
  for (const event of events) {
    if (event.number <= lastNumber) continue;
    lastNumber = event.number;
    const item = addHtml(list, "li", { class: event.kind, "data-at": event.at });
    addHtml(item, "time", {}, event.at.toFixed(3));
    addHtml(item, "span", {}, event.node ? `node ${event.node}` : "user");
    addHtml(item, "span", {}, event.text);
    // The server polls the node logs, so events can arrive out of order.
    [...list.children].find((other) => Number(other.dataset.at) <= event.at).before(item);
  }
  while (list.childElementCount > MAX_EVENTS) list.lastElementChild.remove();
}
