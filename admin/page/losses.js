// Remembers the processes that a cluster's page has seen go down. The cluster forgets a dead process once it has rebuilt
// its replicas. The record is in the tab's session storage, so it lasts while the tab visits other pages.

import { clock, plural } from "./parts.js";

/**
 * @typedef {object} Sighting
 * @property {any} process the process as the cluster has last listed it
 * @property {number} replicas how many it had when it was last up, or when it was first seen
 * @property {number} [downAt] when the page first missed it, in its latest outage
 * @property {number} [backAt] when it was up again
 * @property {number} [goneAt] when the cluster no longer listed it
 */

/** One server may show several clusters, each at a path of its own. */
const key = `sightings at ${location.pathname}`;

/** @type {Map<string, Sighting>} */
let sightings = new Map();

// If the browser's settings forbid storage, the record lasts only as long as the page.
function load() {
  try {
    sightings = new Map(JSON.parse(sessionStorage.getItem(key) ?? "[]"));
  } catch {}
}

function store() {
  try {
    sessionStorage.setItem(key, JSON.stringify([...sightings]));
  } catch {}
}

load();
// Back may revive this page with an old record, which would bring back a dismissed process.
addEventListener("pageshow", load);

/**
 * observe compares the processes of a cluster with those that the page has seen.
 * @param {{processes: any[], directory: {quorum: boolean}}} cluster
 */
export function observe({ processes, directory }) {
  const now = Date.now();
  for (const process of processes) {
    /** @type {Sighting} */
    const s = sightings.get(process.id) ?? { process, replicas: process.replicas };
    const wasDown = s.downAt && !s.backAt;
    if (process.state === "up") s.replicas = process.replicas;
    if (process.state === "up" && wasDown) s.backAt = now;
    if (process.state !== "up" && !wasDown) [s.downAt, s.backAt] = [now, undefined];
    sightings.set(process.id, { ...s, process, goneAt: undefined });
  }
  for (const [id, s] of sightings) {
    // Without a quorum, the list may be an old or empty copy.
    if (s.goneAt || !directory.quorum || processes.some(p => p.id === id)) continue;
    sightings.set(id, { ...s, downAt: s.backAt ? now : s.downAt ?? now, backAt: undefined, goneAt: now });
  }
  store();
}

/** gone returns the processes that have died, and that the cluster no longer lists. */
export const gone = () => [...sightings.values()].filter(s => s.goneAt).map(s => ({ ...s.process, state: "gone" }));

/**
 * traceOf says what the page has seen of the latest outage of a process, or returns "".
 * @param {string} id
 */
export function traceOf(id) {
  const { downAt, backAt, goneAt, process, replicas = 0 } = sightings.get(id) ?? {};
  if (!downAt) return "";
  if (backAt) return `Was seen down from ${clock(downAt)} to ${clock(backAt)}.`;
  if (!goneAt) return `Seen down since ${clock(downAt)}.`;
  if (process.drained) return `Was drained, and ended by ${clock(downAt)}. By ${clock(goneAt)} the cluster had removed it.`;
  const rebuilt = replicas ? `Its ${plural(replicas, "replica was", "replicas were")} rebuilt on other processes` : "It had no replicas";
  return `Died by ${clock(downAt)}. ${rebuilt}, and by ${clock(goneAt)} the cluster had removed it.`;
}

/**
 * dismiss forgets a process that is gone.
 * @param {string} id
 */
export function dismiss(id) {
  sightings.delete(id);
  store();
}
