// Draws the nodes, their links and the packets that the leader sends.
import { addSvg, byId } from "./dom.js";

const WIDTH = 250;
const HEIGHT = 216;
const NODE_RADIUS = 35;
const MAX_PACKETS = 40;
const PACKET_TRAVEL_MS = 350;
const reducedMotion = window.matchMedia("(prefers-reduced-motion: reduce)");
const diagram = { nodes: new Map(), links: new Map(), svg: null, lastIndex: 0, ids: "" };

// Places the nodes on a circle that grows with the cluster.
function layOut(nodes) {
  const radius = Math.max(92, 19 * nodes.length);
  return new Map(nodes.map((node, i) => {
    const angle = (2 * Math.PI * i) / nodes.length;
    return [node.id, { x: radius * Math.sin(angle), y: -radius * Math.cos(angle) }];
  }));
}

// Returns the start and size of a centered interval that contains all nodes.
function extent(coordinates, minSize) {
  const [min, max] = [Math.min(...coordinates), Math.max(...coordinates)];
  const size = Math.max(minSize, max - min + 2.2 * NODE_RADIUS);
  return [(min + max - size) / 2, size];
}

function build(state) {
  diagram.svg?.remove();
  diagram.nodes.clear();
  diagram.links.clear();
  const positions = layOut(state.nodes);
  const [left, width] = extent([...positions.values()].map(({ x }) => x), WIDTH);
  const [top, height] = extent([...positions.values()].map(({ y }) => y), HEIGHT);
  const svg = addSvg(byId("topology"), "svg", { viewBox: [left, top, width, height], role: "img" });
  diagram.svg = svg;
  const linkLayer = addSvg(svg, "g");
  diagram.packets = addSvg(svg, "g", { "aria-hidden": "true" });
  for (const link of state.links) {
    const [a, b] = link.nodes.map((id) => positions.get(id));
    const line = addSvg(linkLayer, "line", { class: "link", x1: a.x, y1: a.y, x2: b.x, y2: b.y });
    const label = addSvg(svg, "text", { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 + 4 });
    diagram.links.set(link.nodes.join("-"), { line, label });
  }
  for (const [id, position] of positions) {
    const transform = `translate(${position.x} ${position.y})`;
    const group = addSvg(svg, "g", { class: "node", transform });
    addSvg(group, "circle", { r: NODE_RADIUS });
    addSvg(group, "text", { class: "id", y: -9 }, `Node ${id}`);
    const lines = [6, 20].map((y) => addSvg(group, "text", { y }));
    diagram.nodes.set(id, { group, lines, position });
  }
}

export function displayState(node) {
  if (node.condition === "down" || node.condition === "paused") return node.condition;
  if (node.condition === "unresponsive" || !node.role) return "down";
  return node.role.endsWith("candidate") ? "candidate" : node.role;
}

function animatePacket(from, to) {
  if (reducedMotion.matches || diagram.packets.childElementCount > MAX_PACKETS) return;
  const packet = addSvg(diagram.packets, "circle", { class: "packet", r: 4 });
  const keyframes = [from, to].map(({ x, y }) => ({ transform: `translate(${x}px, ${y}px)` }));
  packet.animate(keyframes, PACKET_TRAVEL_MS).finished.finally(() => packet.remove());
}

export function renderTopology(state) {
  const ids = state.nodes.map((node) => node.id).join();
  if (diagram.ids !== ids) build(state); // The membership changed.
  diagram.ids = ids;
  for (const node of state.nodes) {
    const { group, lines } = diagram.nodes.get(node.id);
    const nodeState = displayState(node);
    group.dataset.state = nodeState;
    const labels = nodeState === "down" || nodeState === "paused"
      ? [node.condition, ""]
      : [node.role, `term ${node.term}`];
    labels.forEach((text, i) => { lines[i].textContent = text; });
  }
  const leader = state.nodes.find((node) => node.id === state.leader);
  const appended = leader !== undefined && leader.last > diagram.lastIndex;
  diagram.lastIndex = leader?.last ?? diagram.lastIndex;
  for (const link of state.links) {
    const { line, label } = diagram.links.get(link.nodes.join("-"));
    line.dataset.state = link.cut ? "cut" : !link.connected ? "disconnected"
      : link.from ? "replicating" : "idle";
    label.textContent = link.cut ? "cut" : link.entries ? `${link.entries} in flight`
      : link.behind ? `${link.behind} behind` : "";
    if (appended && link.from && link.connected && !link.cut) {
      const to = link.nodes.find((id) => id !== link.from);
      animatePacket(diagram.nodes.get(link.from).position, diagram.nodes.get(to).position);
    }
  }
  const roles = state.nodes.map((node) => `node ${node.id} ${displayState(node)}`).join(", ");
  const cut = state.links.filter((link) => link.cut).map((link) => link.nodes.join(" and "));
  const label = roles + (cut.length ? `; cut between ${cut.join(", ")}` : "");
  if (diagram.svg.getAttribute("aria-label") !== label) {
    diagram.svg.setAttribute("aria-label", label);
  }
}
