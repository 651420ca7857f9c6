// Finds operations by what is known of them: the others fade, and those that are left are listed.

const LISTED = 50;
const seconds = (ms) => `${(ms / 1000).toFixed(3)} s`;

// Whether an operation is one that is asked for.
function matcher(wanted) {
  const text = wanted.text.trim().toLowerCase(), key = wanted.key.trim().toLowerCase();
  const tests = [
    wanted.client && ((lane) => lane.number === Number(wanted.client)),
    wanted.type && ((lane, at) => lane.f[at] === wanted.type),
    wanted.outcome && ((lane, at) => lane.outcome(at) === wanted.outcome),
    wanted.node && ((lane, at) => lane.node(at) === wanted.node),
    key && ((lane, at) => [key, `k${key}`].includes(lane.key[at].toLowerCase())),
    text && ((lane, at) =>
      `${lane.words(at)} p${lane.process[at]} ${lane.where(at)}`.toLowerCase().includes(text)),
  ].filter(Boolean);
  return tests.length ? (lane, at) => tests.every((test) => test(lane, at)) : null;
}

// Marks what matches in each lane, and returns it in order of time.
function find(lanes, matches) {
  const found = [];
  for (const lane of lanes) {
    lane.matches = matches && new Uint8Array(lane.count);
    for (let at = 0; matches && at < lane.count; at += 1) {
      if (!matches(lane, at)) continue;
      lane.matches[at] = 1;
      found.push({ lane, at });
    }
  }
  return found.sort((a, b) => a.lane.from[a.at] - b.lane.from[b.at]);
}

function element(name, properties, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

// The list of what was found; `show` looks at a stretch of time.
function list(place, found, total, show) {
  const heads = ["time", "client", "operation", "outcome", "node", "latency"];
  const head = element("tr", {}, ...heads.map((text) => element("th", { textContent: text })));
  const body = element("tbody", {});
  const more = element("button", { type: "button" });
  let shown = 0;
  const line = ({ lane, at }) => {
    const [from, to] = [lane.from[at], lane.to[at]], margin = Math.max(2 * (to - from), 5);
    const look = element("button", { type: "button", textContent: seconds(from) });
    look.title = "show in the timeline";
    look.onclick = () => show(from - margin, to - from + 2 * margin);
    const word = lane.outcome(at);
    const cells = [
      look,
      `p${lane.process[at]}`,
      lane.words(at),
      element("span", { className: `outcome ${word}` }, word),
      lane.where(at),
      `${(to - from).toFixed(2)} ms`,
    ];
    return element("tr", {}, ...cells.map((cell, column) => {
      const made = element("td", {}, cell);
      made.dataset.head = heads[column];
      return made;
    }));
  };
  const grow = () => {
    body.append(...found.slice(shown, shown + LISTED).map(line));
    shown = Math.min(found.length, shown + LISTED);
    more.hidden = shown === found.length;
    more.textContent = `${Math.min(LISTED, found.length - shown)} more`;
  };
  more.onclick = grow;
  grow();
  const number = (count) => count.toLocaleString("en");
  const words = `${number(found.length)} of ${number(total)} operations`;
  const table = element("table", { className: "cards" }, element("thead", {}, head), body);
  place.replaceChildren(element("p", { className: "count" }, words));
  if (found.length) place.append(element("div", { className: "scroll" }, table), more);
}

// Brings the search to life: `draw` draws the lanes again.
function searchable(lanes, draw, show) {
  const form = document.getElementById("search"), place = document.getElementById("found");
  const total = lanes.reduce((sum, lane) => sum + lane.count, 0);
  const search = () => {
    const matches = matcher(Object.fromEntries(new FormData(form)));
    const found = find(lanes, matches);
    place.hidden = matches === null;
    if (matches) list(place, found, total, show);
    draw();
  };
  form.hidden = false;
  form.oninput = search;
  form.onsubmit = (event) => event.preventDefault();
  // Its fields are empty only afterwards.
  form.onreset = () => setTimeout(search);
  for (const button of document.querySelectorAll("[data-key]")) {
    button.hidden = false;
    button.onclick = () => {
      form.reset();
      form.elements.key.value = button.dataset.key;
      setTimeout(search);
      document.getElementById("timeline").scrollIntoView({ behavior: "smooth" });
    };
  }
}
