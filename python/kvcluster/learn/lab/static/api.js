// Sends an action to the server and shows the result.
const result = document.getElementById("result");

function show(text, isError = false) {
  result.textContent = text;
  result.toggleAttribute("data-error", isError);
}

export async function sendAction(action, args = {}) {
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
}
