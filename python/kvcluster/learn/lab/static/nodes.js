// The node table. Rows are updated in place so that their buttons keep the keyboard focus.
import { sendAction } from "./api.js";
import { addHtml, byId, fillFields } from "./dom.js";
import { displayState } from "./topology.js";

const table = byId("nodes");
const rows = new Map();

function isolate(id) {
  sendAction("partition", { groups: [[id], [...rows.keys()].filter((other) => other !== id)] });
}

function addRow(id) {
  const row = addHtml(table.tBodies[0], "tr", { id: `node-${id}` });
  for (const { className, dataset } of table.tHead.querySelectorAll("[data-field]")) {
    const tag = dataset.field === "id" ? "th" : "td";
    addHtml(row, tag, { class: className, "data-field": dataset.field });
  }
  const cell = addHtml(row, "td");
  const buttons = {};
  for (const name of ["kill", "pause", "isolate", "remove"]) {
    const button = addHtml(cell, "button", { type: "button" });
    button.addEventListener("click", () => {
      if (name === "isolate") isolate(id);
      else sendAction(button.value, { node: id });
    });
    buttons[name] = button;
  }
  rows.set(id, { row, buttons });
  return rows.get(id);
}

function updateButton(button, label, id, { disabled = false } = {}) {
  button.disabled = disabled;
  if (button.textContent === label) return;
  button.textContent = label;
  button.value = label.toLowerCase();
  button.setAttribute("aria-label", `${label} node ${id}`);
  button.classList.toggle("danger", label === "Kill" || label === "Remove");
}

// Explains why a node has no vote, stale values or no leader.
function renderDiagnostics(nodes) {
  const list = byId("diagnostics");
  list.replaceChildren();
  const stale = nodes.filter(({ condition }) => condition !== "running")
    .map(({ id, condition }) => `Node ${id} is ${condition}.`).join(" ");
  if (stale) addHtml(list, "li", {}, `${stale} Italics show the last known state.`);
  for (const { id, condition, membership, leader, why } of nodes) {
    if (membership !== "voter") {
      const change = membership === "outgoing" ? "is being removed" : "is not a voter yet";
      addHtml(list, "li", {}, `Node ${id} ${change}.`);
    }
    if (condition === "running" && !leader) addHtml(list, "li", {}, `Node ${id}: ${why}`);
  }
}

export function renderNodes(nodes) {
  for (const [id, { row }] of rows) {
    if (nodes.some((node) => node.id === id)) continue;
    row.remove();
    rows.delete(id);
  }
  for (const node of nodes) {
    const { id, condition } = node;
    const { row, buttons } = rows.get(id) ?? addRow(id);
    const down = condition === "down";
    row.dataset.state = displayState(node);
    row.classList.toggle("stale", condition !== "running");
    row.title = node.why ?? "";
    fillFields(row, { ...node, state: condition === "running" ? node.role : condition });
    updateButton(buttons.kill, down ? "Restart" : "Kill", id);
    updateButton(buttons.pause, condition === "paused" ? "Resume" : "Pause", id, {
      disabled: down,
    });
    updateButton(buttons.isolate, "Isolate", id, { disabled: nodes.length === 1 });
    updateButton(buttons.remove, "Remove", id, { disabled: nodes.length === 1 });
  }
  renderDiagnostics(nodes);
}
