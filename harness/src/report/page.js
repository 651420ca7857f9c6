// Zoom, search and tooltips. What went wrong stands on the page without them.
(() => {
  const line = document.querySelector(".timeline");
  for (const button of document.querySelectorAll("[data-copy]")) {
    button.hidden = !navigator.clipboard;
    button.onclick = () => {
      const text = document.getElementById(button.dataset.copy).textContent;
      navigator.clipboard.writeText(text).then(() => { button.textContent = "copied"; });
    };
  }
  if (!line) return;

  const span = Number(line.dataset.span);
  const record = JSON.parse(document.getElementById("record").textContent);
  const track = line.querySelector(".track");
  // The part of the run that is looked at: everything is placed by --t0 and --w.
  const view = { from: 0, width: span };
  let lanes = [], pens = [], dots = null, colours = {}, frame = 0, glide = 0;

  function ticks() {
    const least = view.width / Math.max(2, track.clientWidth / 90);
    const power = 10 ** Math.floor(Math.log10(least));
    const step = [1, 2, 5, 10].map((n) => n * power).find((n) => n >= least);
    const digits = Math.max(0, Math.ceil(-Math.log10(step / 1000)));
    for (const list of line.querySelectorAll(".ticks")) {
      const words = list.closest(".row") !== null;
      const end = view.from + view.width * (words ? 0.95 : 1);
      const made = [];
      for (let at = Math.ceil(view.from / step) * step; at <= end; at += step) {
        const tick = document.createElement(words ? "span" : "i");
        tick.className = words ? "tick" : "line";
        tick.style.setProperty("--a", at);
        if (words) tick.textContent = `${(at / 1000).toFixed(digits)} s`;
        made.push(tick);
      }
      list.replaceChildren(...made);
    }
  }
  function drawLanes() {
    pens.forEach((pen, lane) => lanes[lane].draw(pen, view, colours));
    if (dots) drawLatencies(dots, lanes, view, colours);
  }
  function paint() {
    frame = 0;
    line.style.setProperty("--t0", view.from);
    line.style.setProperty("--w", view.width);
    for (const svg of line.querySelectorAll("svg")) {
      svg.setAttribute("viewBox", `${view.from} 0 ${view.width} ${svg.viewBox.baseVal.height}`);
    }
    placeLabels(line, view, track.clientWidth);
    ticks();
    drawLanes();
  }
  function look(start, length) {
    view.width = Math.min(span, Math.max(0.2, length));
    view.from = Math.min(span - view.width, Math.max(0, start));
    frame ||= requestAnimationFrame(paint);
  }
  // The same, but so that an eye can follow.
  function move(start, length) {
    const width = Math.min(span, Math.max(0.2, length));
    const from = Math.min(span - width, Math.max(0, start));
    const begun = performance.now(), before = { ...view }, mine = glide += 1;
    const still = matchMedia("(prefers-reduced-motion: reduce)").matches;
    const step = (now) => {
      if (mine !== glide) return;
      const part = still ? 1 : Math.min(1, Math.max(0, now - begun) / 180);
      const eased = part * (2 - part);
      const length = before.width * (width / before.width) ** eased;
      // Whatever is at the same place before and after stays there.
      const grown = width - before.width;
      const moved = grown === 0 ? eased : (length - before.width) / grown;
      look(before.from + (from - before.from) * moved, length);
      if (part < 1) requestAnimationFrame(step);
    };
    requestAnimationFrame(step);
  }
  function show(start, length) {
    move(start, length);
    document.getElementById("timeline").scrollIntoView({ behavior: "smooth" });
  }

  const moves = {
    in: () => move(view.from + view.width / 4, view.width / 2),
    out: () => move(view.from - view.width / 2, view.width * 2),
    left: () => move(view.from - view.width / 3, view.width),
    right: () => move(view.from + view.width / 3, view.width),
    all: () => move(0, span),
  };
  for (const button of document.querySelectorAll("[data-zoom]")) {
    button.onclick = moves[button.dataset.zoom];
    button.closest("[hidden]")?.removeAttribute("hidden");
  }
  line.addEventListener("dblclick", moves.all);
  for (const button of document.querySelectorAll("[data-from]")) {
    button.hidden = false;
    const [start, end] = [Number(button.dataset.from), Number(button.dataset.to)];
    button.onclick = () => {
      for (const old of line.querySelectorAll(".focus")) old.remove();
      for (const [from, to] of JSON.parse(button.dataset.marks)) {
        const mark = element("i", { className: "focus", style: `--a:${from};--b:${to}` });
        line.querySelector(".under").append(mark);
      }
      show(start, end - start);
    };
  }

  // Where on the time axis that is.
  function timeAt(x) {
    const box = track.getBoundingClientRect();
    return view.from + Math.min(1, Math.max(0, (x - box.left) / box.width)) * view.width;
  }
  function zoomAt(x, factor) {
    const time = timeAt(x), width = Math.min(span, view.width * factor);
    look(time - (time - view.from) * (width / view.width), width);
  }
  line.addEventListener("wheel", (event) => {
    const sideways = Math.abs(event.deltaX) > Math.abs(event.deltaY);
    if (!event.ctrlKey && !sideways) return;
    event.preventDefault();
    glide += 1;
    if (event.ctrlKey) zoomAt(event.clientX, 1.01 ** Math.max(-60, Math.min(60, event.deltaY)));
    else look(view.from + (event.deltaX / track.clientWidth) * view.width, view.width);
  }, { passive: false });

  const brush = Object.assign(document.createElement("div"), { id: "brush", hidden: true });
  line.append(brush);
  const fingers = new Map();
  let held = null;
  line.addEventListener("pointerdown", (event) => {
    if (event.pointerType !== "mouse") fingers.set(event.pointerId, event.clientX);
    else if (event.button === 0 && !event.target.closest("a")) {
      held = { x: event.clientX, time: timeAt(event.clientX) };
    }
  });
  // One finger moves the window, two stretch it.
  function touch(event) {
    const others = [...fingers].filter(([id]) => id !== event.pointerId).map(([, x]) => x);
    const before = fingers.get(event.pointerId);
    fingers.set(event.pointerId, event.clientX);
    if (others.length === 0) {
      look(view.from - ((event.clientX - before) / track.clientWidth) * view.width, view.width);
    } else {
      const apart = (x) => Math.max(20, Math.abs(x - others[0]));
      zoomAt(others[0], apart(before) / apart(event.clientX));
    }
  }
  addEventListener("pointermove", (event) => {
    if (fingers.has(event.pointerId)) touch(event);
    if (!held) return;
    const left = line.getBoundingClientRect().left;
    brush.hidden = Math.abs(event.clientX - held.x) < 4;
    brush.style.left = `${Math.min(event.clientX, held.x) - left}px`;
    brush.style.width = `${Math.abs(event.clientX - held.x)}px`;
  });
  const release = (event) => {
    fingers.delete(event.pointerId);
    if (held && !brush.hidden) {
      const time = timeAt(event.clientX);
      move(Math.min(time, held.time), Math.abs(time - held.time));
    }
    brush.hidden = true;
    held = null;
  };
  addEventListener("pointerup", release);
  addEventListener("pointercancel", release);

  const tip = Object.assign(document.createElement("div"), { id: "tip", hidden: true });
  document.body.append(tip);
  function words(event) {
    const drawn = event.target.closest?.("canvas[data-lane]"), time = timeAt(event.clientX);
    if (drawn) {
      const lane = lanes[drawn.dataset.lane];
      const at = lane.nearest(time, (view.width / track.clientWidth) * 5);
      if (at < 0) return null;
      return `${lane.words(at)}\n${lane.outcome(at)} · p${lane.process[at]} · ${lane.where(at)}\n`
        + `${seconds(lane.from[at])}, took ${(lane.to[at] - lane.from[at]).toFixed(2)} ms`;
    }
    if (event.target.closest?.(".row.plot")) {
      const { step, counts, latencies } = record.series;
      const place = Math.min(counts.length - 1, Math.floor(time / step)), waits = latencies[place];
      const rate = counts[place].map((n, at) => `${Math.round(n * 1000 / step)} ${OUTCOMES[at]}`);
      return `${seconds(place * step)}\n${rate.join(", ")} per second\n`
        + (waits ? `median ${waits[0]}, 99th percentile ${waits[1]}` : "no ok operations");
    }
    const titled = event.target.closest?.("[data-tip], [title]");
    if (!titled || titled.classList.contains("name")) return null;
    if (titled.title) {
      titled.dataset.tip = titled.title;
      titled.removeAttribute("title");
    }
    return titled.dataset.tip;
  }
  line.addEventListener("mousemove", (event) => {
    const text = held ? null : words(event);
    tip.hidden = !text;
    if (!text) return;
    tip.textContent = text;
    const left = Math.min(event.clientX + 14, innerWidth - tip.offsetWidth - 8);
    const below = event.clientY + 18 + tip.offsetHeight < innerHeight;
    tip.style.left = `${Math.max(4, left)}px`;
    tip.style.top = `${below ? event.clientY + 18 : event.clientY - tip.offsetHeight - 10}px`;
  });
  line.addEventListener("mouseleave", () => { tip.hidden = true; });

  function colour() {
    const style = getComputedStyle(line), of = (name) => style.getPropertyValue(`--${name}`);
    colours = Object.assign(["ok", "fail", "info", "follows"].map(of), {
      witness: of("invalid"),
      words: of("on"),
    });
  }
  // Canvases take the place of the boxes that are there without a script.
  function canvases() {
    pens = [...line.querySelectorAll("svg[data-lane]")].map((svg) => {
      const canvas = document.createElement("canvas");
      canvas.dataset.lane = svg.dataset.lane;
      svg.replaceWith(canvas);
      return canvas.getContext("2d");
    });
    const plot = document.getElementById("latencies");
    if (!plot) return;
    dots = document.createElement("canvas").getContext("2d");
    dots.canvas.dataset.decades = plot.dataset.decades;
    plot.closest(".track").prepend(dots.canvas);
  }
  function fit() {
    for (const { canvas } of dots ? [...pens, dots] : pens) {
      canvas.width = Math.round(canvas.clientWidth * (devicePixelRatio || 1));
      canvas.height = Math.round(canvas.clientHeight * (devicePixelRatio || 1));
    }
    paint();
  }
  // A browser without means to unpack them keeps the boxes.
  if (typeof DecompressionStream === "function") {
    unpack(record.operations, span).then((unpacked) => {
      lanes = unpacked;
      canvases();
      colour();
      fit();
      searchable(lanes, drawLanes, show);
      matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
        colour();
        paint();
      });
      line.dataset.operations = lanes.reduce((sum, lane) => sum + lane.count, 0);
    });
  }
  new ResizeObserver(fit).observe(line);
})();
