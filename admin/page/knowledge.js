// Tracks whether what a page shows is current, and since when it is not. The pages of a group, a Host and a cluster
// load everything through keepAsking, and this file alone writes their headline and the tab's title. So no page can
// claim that all is well from old data.

import { NoAnswer, Refusal, program } from "./api.js";
import { $, clock, fill, folded, join, make, sentence, show } from "./parts.js";

/**
 * A Verdict is what a page concludes from current data.
 * @typedef {object} Verdict
 * @property {"yes" | "no" | "unknown"} writes whether the group, or every group, can write
 * @property {string} headline
 * @property {string} [tab] a few words for the tab's title
 */

/**
 * An Outage is a period in which the page's data is old.
 * @typedef {object} Outage
 * @property {number} since when the oldest data on the page was loaded, or 0 if there is none
 * @property {Error} [error] the last failure; undefined if the browser has merely suspended the page
 */

/**
 * A Feed is one part of a page that is loaded again and again.
 * @typedef {object} Feed
 * @property {number} loadedAt
 * @property {boolean} behind true until the feed has loaded after the last failure of any feed
 * @property {() => void} wake ends the pause before the next load
 */

/** A process that has not answered a cheap request within this many milliseconds counts as down. */
export const patience = 3000;
/** A visible page loads at least this often, in milliseconds, unless a load takes about that long. */
const longestPeriod = 5000;
/** The pause between two loads in a hidden tab, in milliseconds. */
export const hiddenPause = 10_000;

/** @type {Feed[]} */
const feeds = [];
/** @type {Outage | undefined} */
let outage;
/** @type {Verdict | undefined} */
let verdict;
let title = document.title;
/** In a cluster, the URL may name the process to which the page's server relays the requests. */
const relayedTo = location.pathname.match(/\/~([^/]+)\/(directory\/)?$/)?.[1];
let source = decodeURIComponent(relayedTo ?? "The process");
/** @type {(outage: Outage, what: string) => void} */
let redraw = () => {};

/**
 * introduce sets the title of the page, and what to call the process that serves it.
 * @param {{title: string, source: string}} names
 */
export function introduce(names) {
  title = program.service ? `${program.service} · ${names.title}` : names.title;
  source = names.source;
  showHeader();
}

/**
 * announce sets the verdict, which the page shows only while its data is current.
 * @param {Verdict} current
 */
export function announce(current) {
  verdict = current;
  showHeader();
}

/**
 * whenOld sets the function that redraws the page's last data as unknown. It is called after every failure, with a
 * sentence that says what has happened.
 * @param {typeof redraw} f
 */
export function whenOld(f) {
  redraw = f;
}

/** @param {Outage} outage */
function explain({ error }) {
  if (!error) return { what: "The browser has paused this page", tab: "old status" };
  if (error instanceof NoAnswer) {
    const next = relayedTo && program.clusterPage &&
      `check ${source}, and also the process at ${location.host}, through which this page asks`;
    return { what: `${source} does not answer`, tab: `${source} does not answer`, details: error.message, next };
  }
  if (error instanceof Refusal) return { what: sentence(error.message).slice(0, -1), tab: "no status", next: error.next };
  return { what: "The page can't read the status", tab: "no status", details: error.message };
}

function showHeader() {
  let shown = verdict;
  if (outage) {
    const { what, tab, details, next } = explain(outage);
    shown = { writes: "unknown", tab, headline: join(`${what}.`, outage.since > 0 && `The last status is from ${clock(outage.since)}.`) };
    const advice = join(outage.since > 0 && "What you see is old, and may no longer be true.",
      next && `What to do: ${next}.`, "The page keeps asking.");
    fill($("failure"), [make("p", "", advice), ...(details ? [folded("The error", details)] : [])]);
  }
  $("failure").hidden = !outage;
  document.body.classList.toggle("stale", Boolean(outage));
  document.title = shown?.tab ? `${shown.tab} · ${title}` : title;
  show($("title"), title);
  show($("summary"), shown?.headline ?? "Asking for the status.");
  $("summary").className = `writes-${shown?.writes ?? "unknown"}`;
}

/**
 * markOld marks all data on the page as old, until every feed has loaded again.
 * @param {unknown} [error] why a request has failed
 */
export function markOld(error) {
  const begins = !outage;
  const times = feeds.map(feed => feed.loadedAt).filter(Boolean);
  outage = { since: outage?.since ?? (times.length ? Math.min(...times) : 0), error: /** @type {Error} */ (error) ?? outage?.error };
  for (const feed of feeds) {
    feed.behind = true;
    if (begins) feed.wake();
  }
  showHeader();
  redrawIfOld();
}

/** redrawIfOld draws the page's last data again if it is old. Current data is drawn by its next load. */
export function redrawIfOld() {
  if (outage) redraw(outage, explain(outage).what);
}

/**
 * keepAsking calls load again and again. It asks less often the longer the answers take, and seldom in a hidden tab,
 * whose title still shows the verdict. The promise is fulfilled when load has succeeded for the first time.
 * @param {() => Promise<void>} load gets data, and draws it
 * @param {object} [options]
 * @param {number} [options.pause] a fixed pause between two loads, in milliseconds
 * @param {boolean} [options.slow] a load may take long although the process is up, so only its failure counts
 * @returns {Promise<void>}
 */
export function keepAsking(load, { pause, slow } = {}) {
  /** @type {Feed} */
  const feed = { loadedAt: 0, behind: false, wake: () => {} };
  feeds.push(feed);
  return new Promise(async loaded => {
    for (;;) {
      const begin = Date.now();
      // A browser stops the timers of a tab that is long hidden, and those of a computer that sleeps.
      if (!outage && feed.loadedAt && begin - feed.loadedAt > hiddenPause + patience) markOld();
      const late = slow ? 0 : setTimeout(markOld, patience, new NoAnswer(`There was no answer within ${patience / 1000} s.`));
      try {
        await load();
        Object.assign(feed, { loadedAt: Date.now(), behind: false });
        if (outage && !feeds.some(other => other.behind)) {
          outage = undefined;
          showHeader();
        }
        loaded();
      } catch (error) {
        markOld(error);
      }
      clearTimeout(late);
      const took = Date.now() - begin;
      const usual = pause ?? (document.hidden ? hiddenPause : Math.max(1000, Math.min(20 * took, longestPeriod - took)));
      await new Promise(done => {
        feed.wake = () => done(undefined);
        setTimeout(done, outage ? 1000 : usual);
      });
    }
  });
}

document.addEventListener("visibilitychange", () => feeds.forEach(feed => feed.wake()));
