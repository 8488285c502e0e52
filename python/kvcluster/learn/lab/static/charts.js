// Shows the throughput and latency charts, which the server draws.
import { byId } from "./dom.js";

const charts = byId("charts");
let renderedKey = "";
let loading = false;

export async function renderCharts(history, markers) {
  const key = [history.at(-1)?.at, markers.at(-1)?.at, charts.clientWidth].join();
  if (loading || key === renderedKey) return;
  loading = true;
  renderedKey = key;
  try {
    const response = await fetch(`charts?width=${charts.clientWidth}`);
    if (!response.ok) throw new Error(response.statusText);
    if (response.status === 200) charts.innerHTML = await response.text();
  } catch (error) {
    charts.textContent = `cannot load the charts: ${error.message}`;
  }
  loading = false;

  const peak = (field) => Math.max(0, ...history.map((sample) => sample[field]));
  const summary = peak("per_second") === 0
    ? "No writes in the last minute"
    : `Peaks in the last minute: ${peak("per_second")} writes/s, p99 ${peak("p99_ms")} ms`;
  charts.setAttribute("aria-label", summary);
}
