// Sends an action to the server and shows the result.
const result = document.getElementById("result");
// These wait for a majority. A browser opens only six connections to a server, so many waiting
// requests would hold up the action that ends the outage.
const SLOW_ACTIONS = ["write", "read", "remove"];
const pending = new Set();

function show(text, isError = false) {
  result.textContent = text;
  result.toggleAttribute("data-error", isError);
}

export async function sendAction(action, args = {}) {
  if (pending.has(action)) return show(`not sent: the previous ${action} is pending`, true);
  if (SLOW_ACTIONS.includes(action)) pending.add(action);
  show(`${action} pending…`);
  try {
    const response = await fetch("act", {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ action, ...args }),
    });
    const { done, error } = await response.json();
    show(done ?? `${action}: ${error}`, !response.ok);
  } catch {
    show(`${action}: cannot reach the lab server`, true);
  }
  pending.delete(action);
}
