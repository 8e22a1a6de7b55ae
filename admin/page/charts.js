// Draws the last minute of a group. A time for which the page has no status is a gap.

import { lookOf } from "./group.js";
import { patience } from "./knowledge.js";
import { $, number, show } from "./parts.js";

/** @typedef {import("./group.js").View} View */

/**
 * A Sample holds from its time until that of the next one. Its numbers are NaN if they are not known.
 * @typedef {object} Sample
 * @property {number} time
 * @property {Map<string, string>} looks the color of each member
 * @property {boolean} gap
 * @property {number} committed
 * @property {number} rate
 * @property {number} delay
 * @property {number} slowest
 */

const minute = 60_000;
const left = 46; // px for names and numbers, the same in all charts

/** @type {Sample[]} */
const samples = [];

/** @param {View} view */
const looksOf = view => new Map(view.members.map(m => [m.id, lookOf(m)]));

/**
 * addGap ends the last sample where it began, because nothing is known about the time since.
 * @param {Map<string, string>} looks
 */
function addGap(looks) {
  const last = samples[samples.length - 1];
  if (!last.gap) samples.push({ time: last.time, looks, gap: true, committed: NaN, rate: NaN, delay: NaN, slowest: NaN });
}

/**
 * record adds a current view to the charts, and returns the entries or increments per second.
 * @param {View} view
 */
export function record(view) {
  const time = Date.now(), last = samples.at(-1);
  // A browser slows the timers of a hidden tab down.
  if (last && time - last.time > patience) addGap(new Map([...last.looks.keys()].map(id => [id, "unknown"])));
  const since = samples.find(s => time - s.time < 1500 && time > s.time && !s.gap);
  const rate = view.load?.per_second ?? (since ? Math.max(0, view.committed - since.committed) / (time - since.time) * 1000 : NaN);
  samples.push({ time, looks: looksOf(view), gap: false, committed: view.committed, rate, delay: view.delay,
    slowest: view.load?.slowest_ms ?? NaN });
  while (samples.length > 1 && time - samples[1].time > minute) samples.shift();

  const took = (/** @type {number} */ ms) => (ms ? `${ms < 10 ? ms.toFixed(1) : number(ms)} ms` : "no answer");
  show($("rate"), Number.isNaN(rate) ? "unknown" : number(rate));
  show($("delay"), took(view.delay) + (view.load ? `, ${took(view.load.slowest_ms)}` : ""));
  draw();
  return rate || 0;
}

/**
 * recordGap begins a gap, which lasts until the next call of record.
 * @param {View} view what remains of the last view
 */
export function recordGap(view) {
  addGap(looksOf(view));
  show($("rate"), "unknown");
  show($("delay"), "unknown");
  draw();
}

setInterval(() => samples.at(-1)?.gap && draw(), 500); // a gap grows without answers

/** @param {string} name */
const color = name => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);

/**
 * clear empties a canvas, and shades its gaps. It returns a context in CSS pixels, and the place of each sample.
 * @param {string} id
 * @param {number} now
 */
function clear(id, now) {
  /** @type {HTMLCanvasElement} */
  const canvas = $(id), scale = devicePixelRatio, width = canvas.clientWidth, height = canvas.clientHeight;
  canvas.width = width * scale;
  canvas.height = height * scale;
  const g = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  g.scale(scale, scale);
  g.font = "13px system-ui, sans-serif";
  const span = Math.min(minute, Math.max(minute / 4, now - samples[0].time)); // fills up first
  const x = (/** @type {number} */ i) => Math.max(left, width - (now - (samples[i]?.time ?? now)) / span * (width - left));
  g.fillStyle = color("gap");
  samples.forEach((s, i) => s.gap && g.fillRect(x(i), 0, x(i + 1) - x(i), height));
  return { g, x, width, height };
}

/**
 * runs splits the samples where a key changes.
 * @template K
 * @param {(s: Sample) => K} keyOf
 * @returns {Generator<{key: K, from: number, end: number}>}
 */
function* runs(keyOf) {
  const keys = samples.map(keyOf);
  for (let from = 0, end = 1; from < keys.length; from = end++) {
    while (end < keys.length && keys[end] === keys[from]) end++;
    yield { key: keys[from], from, end };
  }
}

function draw() {
  const now = Date.now();
  drawRoles(now);
  drawLines("rates", now, [["rate", "leader"]]);
  drawLines("delays", now, [["slowest", "follower"], ["delay", "leader"]]);
}

/** @param {number} now */
function drawRoles(now) {
  const ids = [...samples[samples.length - 1].looks.keys()], row = 24;
  $("roles").style.height = `${ids.length * row + 4}px`;
  const { g, x } = clear("roles", now);
  ids.forEach((id, i) => {
    const middle = i * row + 13;
    g.fillStyle = color("soft");
    g.fillText(id, 0, middle + 5);
    for (const { key: look, from, end } of runs(s => s.looks.get(id))) {
      if (!look) continue;
      g.lineWidth = { leader: 18, down: 3, unknown: 2 }[look] ?? 10;
      g.setLineDash(look === "unknown" ? [2, 4] : []);
      g.strokeStyle = color(look === "unknown" ? "soft" : look);
      g.beginPath();
      g.moveTo(x(from), middle);
      g.lineTo(x(end), middle);
      g.stroke();
    }
  });
}

/** @type {(id: string, now: number, lines: ["rate" | "delay" | "slowest", string][]) => void} */
function drawLines(id, now, lines) {
  const { g, x, width, height } = clear(id, now);
  const high = Math.max(1, ...samples.map(s => Math.max(...lines.map(([value]) => s[value] || 0))));
  const y = (/** @type {number} */ value) => height - 2 - value / (high * 1.1) * (height - 6);
  g.fillStyle = color("soft");
  g.fillText(high < 10 ? high.toFixed(1) : number(high), 0, 14);
  g.fillText("0", 0, height - 3);
  g.strokeStyle = color("line");
  g.strokeRect(left, height - 1.5, width, 0);
  g.lineWidth = 2;
  for (const [value, look] of lines) {
    g.strokeStyle = g.fillStyle = color(look);
    for (const { key: unknown, from, end } of runs(s => Number.isNaN(s[value]))) {
      if (unknown) continue;
      g.beginPath();
      for (let i = from; i < end; i++) g.lineTo(x(i), y(samples[i][value]));
      g.stroke();
      g.lineTo(x(end - 1), y(0));
      g.lineTo(x(from), y(0));
      g.globalAlpha = .15;
      g.fill();
      g.globalAlpha = 1;
    }
  }
}
