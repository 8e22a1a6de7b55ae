// Links to the other processes of a Host or a cluster.
//
// A cluster's pages usually link through the process that serves them, because a browser may reach no other, as behind
// a forwarded port. While that server is down, they link to the processes' own URLs. The header always lists those.

import { NoAnswer, get, program } from "./api.js";
import { hiddenPause, patience, redrawIfOld } from "./knowledge.js";
import { $, fill, link, make } from "./parts.js";

/**
 * The label admin-url of each process besides the page's server.
 * @type {Map<string, string>}
 */
let labels = new Map();
/** isDown is true while the process at the page's own address does not answer. That process may relay for another. */
let isDown = false, isFollowing = false;
/** @type {string[]} */
let silent = [];

/**
 * noteSilent names the processes that did not answer according to the latest status. The way out of a page avoids them.
 * @param {string[]} ids
 */
export function noteSilent(ids) {
  silent = ids;
}

/**
 * pageAt returns the URL in a label admin-url, or "". Members choose their labels, so a label may hold anything, such
 * as a script.
 */
export function pageAt(label = "") {
  try {
    const { protocol, origin, pathname } = new URL(label);
    return /^https?:$/.test(protocol) ? origin + pathname.replace(/\/*$/, "/") : "";
  } catch {
    return "";
  }
}

/**
 * directPage returns the URL at which another process serves its pages, or "" if that is unknown.
 * @param {string} id
 */
export const directPage = id => pageAt(labels.get(id));

const linkedProcesses = () => [...labels.keys()].filter(directPage);

/** @param {string} id */
const pathInCluster = id => `~${encodeURIComponent(id)}/`;

/**
 * directPageOfProcess returns the URL at which another process lists its own groups.
 * @param {string} id
 */
export const directPageOfProcess = id => directPage(id) + (program.clusterPage ? pathInCluster(id) : "");

/**
 * pageOfProcess returns the URL of the page of a process in this cluster.
 * @param {string} id
 */
export const pageOfProcess = id => ((isDown && directPage(id)) || program.clusterPage) + pathInCluster(id);

/**
 * substitute returns the process to link to instead of the page's server. It returns "" if that server answers, or if no
 * other process is known.
 * @param {string[]} preferred
 */
export function substitute(preferred = []) {
  const known = isDown ? [...preferred, ...labels.keys()].filter(directPage) : [];
  return known.find(id => !silent.includes(id)) ?? known[0] ?? "";
}

/** pageOfCluster returns the URL of the cluster's page, or "" outside a cluster. */
export const pageOfCluster = () => program.clusterPage && (directPage(substitute()) || program.clusterPage);

/**
 * otherProcesses returns a link to each other process whose URL is known, with commas between the links.
 * @param {(id: string) => string} addressOf
 */
export const otherProcesses = addressOf =>
  linkedProcesses().flatMap(id => [make("span", "", ", "), link(id, addressOf(id))]).slice(1);

/**
 * followLinks keeps asking the page's server for the URLs of the other processes, and lists them in the header. Only its
 * first call has an effect. It does not use keepAsking, because the status is current even if this request is refused.
 * @param {(id: string) => string} addressOf returns the URL of this kind of page on a process
 */
export async function followLinks(addressOf) {
  if (isFollowing) return;
  isFollowing = true;
  for (;;) {
    try {
      labels = new Map(Object.entries(await get(`${program.clusterPage}links`, {}, patience)));
      isDown = false;
    } catch (error) {
      isDown = error instanceof NoAnswer;
    }
    redrawIfOld();
    const others = otherProcesses(addressOf);
    $("others").hidden = !others.length;
    fill($("others"), [make("span", "", "Other processes: "), ...others]);
    await new Promise(done => setTimeout(done, document.hidden ? hiddenPause : 2000));
  }
}
