// Filters the merged logs of each anomaly by node and text. Faults and operations always stay.

/**
 * Enables the form of one log, and scrolls it to the first step of its anomaly.
 * @param {HTMLDetailsElement} log
 */
function filterable(log) {
  const form = log.querySelector("form"), box = log.querySelector(".lines");
  const lines = [...box.querySelectorAll("div:not(.event, .gap)")];
  const steps = box.querySelectorAll(".step");
  let step = 0;
  const scroll = () => { box.scrollTop = steps[step].offsetTop - box.clientHeight / 3; };
  form.hidden = false;
  form.onsubmit = (event) => event.preventDefault();
  form.oninput = () => {
    const data = new FormData(form), nodes = data.getAll("node");
    const text = String(data.get("text")).toLowerCase();
    for (const line of lines) {
      const [, node, words] = line.children;
      line.hidden = !nodes.includes(node.textContent)
        || !words.textContent.toLowerCase().includes(text);
    }
    const count = lines.filter((line) => !line.hidden).length;
    form.querySelector("output").value = `${count} of ${lines.length} lines`;
    scroll();
  };
  form.querySelector("[data-step]").onclick = () => {
    step = (step + 1) % steps.length;
    scroll();
  };
  log.ontoggle = scroll;
  scroll();
}
document.querySelectorAll("details.logs").forEach(filterable);
