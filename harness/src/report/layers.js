// The parts of the timeline that depend on the zoom: latency dots and the labels of faults.

/** @typedef {{from: number, width: number}} View The visible interval, in milliseconds. */

/** The bottom of the latency scale, in milliseconds. */
const LATENCY_MIN = 0.1;
/** The number of lines that the labels of one fault class may take. */
const LEVELS_MAX = 14;

/**
 * Draws a dot for each operation that the search has left, at its invocation and its latency.
 * @param {CanvasRenderingContext2D} pen
 * @param {Lane[]} lanes
 * @param {View} view
 * @param {string[]} colours The colour of each outcome.
 */
function drawLatencies(pen, lanes, { from, width }, colours) {
  const dot = 2 * Math.round(devicePixelRatio || 1), decades = Number(pen.canvas.dataset.decades);
  const [columns, rows] = [pen.canvas.width, pen.canvas.height].map((size) => Math.ceil(size / dot));
  const cells = new Uint8Array(columns * rows);
  for (const lane of lanes) {
    for (let at = lane.firstAt(from); at < lane.count && lane.from[at] < from + width; at += 1) {
      if (lane.took[at] < 0 || lane.from[at] < from || lane.matches?.[at] === 0) continue;
      const height = Math.log10(Math.max(1, lane.took[at] / 100 / LATENCY_MIN)) / decades;
      const row = Math.round((1 - Math.min(1, height)) * (rows - 1));
      const cell = row * columns + Math.floor(((lane.from[at] - from) / width) * columns);
      // The rarer outcomes are drawn on top.
      cells[cell] = Math.max(cells[cell], (lane.how[at] & 3) + 1);
    }
  }
  pen.clearRect(0, 0, pen.canvas.width, pen.canvas.height);
  for (const outcome of [0, 1, 2]) {
    pen.fillStyle = colours[outcome];
    for (let at = cells.indexOf(outcome + 1); at >= 0; at = cells.indexOf(outcome + 1, at + 1)) {
      pen.fillRect((at % columns) * dot, Math.floor(at / columns) * dot, dot, dot);
    }
  }
}

/**
 * Stacks the faults of each class so that their labels do not overlap.
 * @param {HTMLElement} timeline
 * @param {View} view
 * @param {number} room The width of a track, in pixels.
 */
function placeLabels(timeline, { from, width }, room) {
  timeline.classList.add("labeled");
  for (const track of timeline.querySelectorAll(".row.fault .track")) {
    /** @type {number[]} The right end of what each level has so far. */
    const ends = [];
    for (const band of track.children) {
      const place = (name) => ((Number(band.style.getPropertyValue(name)) - from) / width) * room;
      const [left, right] = [Math.max(0, place("--a")), place("--b")];
      band.hidden = right < 0 || left > room;
      if (band.hidden) continue;
      const needed = 6.6 * band.textContent.length + 8;
      const start = Math.max(0, Math.min(left, room - needed));
      const free = ends.findIndex((end) => end <= start);
      const level = free < 0 ? Math.min(ends.length, LEVELS_MAX) : free;
      ends[level] = level === LEVELS_MAX ? Infinity : Math.max(right, start + needed);
      band.classList.toggle("crowded", level === LEVELS_MAX);
      band.style.setProperty("--level", level);
      band.style.textIndent = `${start - left}px`;
    }
    track.style.height = `${Math.max(1, ends.length) * 20}px`;
  }
}
