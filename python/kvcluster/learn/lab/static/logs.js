// The log table, with one row per node and one column per index.
import { addHtml, byId } from "./dom.js";

const TERM_COLORS = 7;
const STATE_NAMES = { committed: "committed", durable: "on disk", appended: "in memory" };

function addEntry(row, { index, term, state, noop }) {
  const missing = state === "missing";
  const description = missing ? "missing" : `term ${term ?? "unknown"}, ${STATE_NAMES[state]}`;
  addHtml(addHtml(row, "td"), "span", {
    class: `entry ${state}${noop ? " noop" : ""}`,
    role: "img",
    "aria-label": noop ? `${description}, no-op` : description,
    title: `Entry ${index}: ${description}`,
    "data-index": index,
    "data-color": term === null ? "" : term % TERM_COLORS,
  }, missing ? "" : term ?? "?");
}

export function renderLogs(nodes, columns) {
  const table = byId("logs");
  const addGapBefore = (row, i) => {
    if (i > 0 && columns[i] > columns[i - 1] + 1) addHtml(row, "td", { class: "gap", title: "Indices omitted" }, "…");
  };
  table.replaceChildren();
  const header = table.createTHead().insertRow();
  addHtml(header, "th", { scope: "row" }, "Index");
  columns.forEach((index, i) => {
    addGapBefore(header, i);
    addHtml(header, "th", { scope: "col" }, index);
  });
  const body = table.createTBody();
  for (const node of nodes) {
    const row = addHtml(body, "tr", { id: `log-${node.id}` });
    row.classList.toggle("stale", node.condition !== "running");
    addHtml(row, "th", { scope: "row" }, `Node ${node.id}`);
    node.log.forEach((entry, i) => {
      addGapBefore(row, i);
      addEntry(row, entry);
    });
  }
}
