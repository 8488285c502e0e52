// Entry point. Polls the server's state and renders it.
import { renderCharts } from "./charts.js";
import { initControls, renderControls } from "./controls.js";
import { byId, fillFields } from "./dom.js";
import { renderEvents } from "./events.js";
import { renderLogs } from "./logs.js";
import { renderNodes } from "./nodes.js";
import { renderTopology } from "./topology.js";

const POLL_MS = 100;
const RETRY_MS = 1000;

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
  byId("election").textContent = state.election;
}

function renderConnection(connected) {
  if (connected) byId("connection").textContent = "live";
  document.body.classList.toggle("stopped", !connected);
  for (const control of document.querySelectorAll("button, input, select")) {
    control.disabled = !connected;
  }
}

// Returns the state as JSON text, or "" if the lab has stopped.
async function fetchState() {
  try {
    const response = await fetch("state");
    return response.status === 200 ? await response.text() : "";
  } catch {
    return "";
  }
}

// An event stream would occupy one of the six connections that a browser opens for all its tabs.
let shown = null;
async function poll() {
  const state = await fetchState();
  // A hidden tab gets no animation frames, and therefore stops polling.
  setTimeout(() => requestAnimationFrame(poll), state ? POLL_MS : RETRY_MS);
  if (state === shown) return;
  if (!state || !shown) renderConnection(state !== "");
  shown = state;
  if (state) render(JSON.parse(state));
}

initControls();
poll();
