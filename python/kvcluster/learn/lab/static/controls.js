// Event handlers for the toolbar.
import { sendAction } from "./api.js";
import { byId } from "./dom.js";

let leader = 0;
let followers = [];
let pendingLoadChanges = 0;

function onSubmit(id, handler) {
  byId(id).addEventListener("submit", (event) => {
    event.preventDefault();
    handler(new FormData(event.target));
  });
}

function parseGroups(text) {
  return text.split("|").map((group) => (group.match(/\d+/g) ?? []).map(Number))
    .filter((group) => group.length > 0);
}

export function initControls() {
  // The second click of a double click would hit the next leader, or undo the first click.
  document.addEventListener("click", (event) => {
    if (event.detail > 1 && event.target.matches("[type=button]")) event.stopPropagation();
  }, { capture: true });
  // A held Enter key would repeat the click in the same way.
  document.addEventListener("keydown", (event) => {
    if (event.repeat && event.key === "Enter") event.preventDefault();
  });
  onSubmit("write", (form) => {
    sendAction("write", { key: form.get("key"), value: form.get("value") });
  });
  byId("read").addEventListener("click", () => {
    sendAction("read", { key: byId("write").elements.key.value });
  });
  byId("load").addEventListener("change", async (event) => {
    pendingLoadChanges += 1;
    await sendAction("load", { rate: Number(event.target.value) });
    pendingLoadChanges -= 1;
  });
  onSubmit("load", () => {});
  onSubmit("partition", (form) => {
    sendAction("partition", { groups: parseGroups(form.get("groups")) });
  });
  byId("isolate-leader").addEventListener("click", () => {
    sendAction("partition", { groups: [[leader], followers] });
  });
  byId("heal").addEventListener("click", () => sendAction("heal"));
  byId("add-node").addEventListener("click", () => sendAction("add"));
  byId("kill-leader").addEventListener("click", () => sendAction("kill", { node: "leader" }));
}

export function renderControls(state) {
  leader = state.leader;
  const ids = state.nodes.map((node) => node.id);
  followers = ids.filter((id) => id !== leader);
  for (const control of byId("partition").elements) control.disabled = ids.length === 1;
  // The field follows its default, the largest minority against the rest, until the user edits it.
  const size = Math.max(1, Math.floor((ids.length - 1) / 2));
  const groups = [ids.slice(0, size), ids.slice(size)].map((group) => group.join(" ")).join(" | ");
  byId("partition").elements.groups.defaultValue = ids.length === 1 ? "" : groups;
  byId("kill-leader").disabled = !leader;
  byId("isolate-leader").disabled = !leader || followers.length === 0;
  // Another tab may have changed the load. A needless assignment would disturb the open menu.
  const menu = byId("load").elements.rate;
  const rate = String(state.load.rate);
  if (pendingLoadChanges === 0 && menu.value !== rate) menu.value = rate;
}
