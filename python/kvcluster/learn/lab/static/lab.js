// Entry point. Renders each state that the server sends.
import { renderCharts } from "./charts.js";
import { initControls, renderControls } from "./controls.js";
import { byId, fillFields } from "./dom.js";
import { renderEvents } from "./events.js";
import { renderLogs } from "./logs.js";
import { renderNodes } from "./nodes.js";
import { renderTopology } from "./topology.js";

function render(state) {
  byId("leader").textContent = state.leader ? `leader: node ${state.leader}` : "no leader";
  byId("leader").toggleAttribute("data-error", !state.leader);
  byId("verdict").textContent = state.verdict.text;
  byId("verdict").dataset.kind = state.verdict.kind;
  fillFields(byId("metrics"), state.load);
  renderControls(state);
  renderTopology(state);
  renderCharts(state.load.history, state.markers);
  renderNodes(state.nodes);
  renderLogs(state.nodes, state.log_columns);
  renderEvents(state.events);
}

function renderConnection(connected) {
  if (connected) byId("connection").textContent = "live";
  document.body.classList.toggle("stopped", !connected);
  for (const control of document.querySelectorAll("button, input, select")) {
    control.disabled = !connected;
  }
  if (!connected) cancelAnimationFrame(frame);
}

initControls();
const source = new EventSource("events");
source.onopen = () => renderConnection(true);
source.onerror = () => renderConnection(false);
// Render only the latest state in each frame, so that a slow browser does not fall behind.
let frame = 0;
source.onmessage = (message) => {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(() => render(JSON.parse(message.data)));
};
