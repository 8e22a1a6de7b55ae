// The table of groups on the pages of a Host and a cluster. Its filter is in the URL, and its position in the
// history's state, so that Back and a reload keep both.

import { get, search } from "./api.js";
import { markOld } from "./knowledge.js";
import { $, count, disable, fill, make, show } from "./parts.js";

/**
 * A Table says what the table of one page shows.
 * @typedef {object} Table
 * @property {string} path the route that lists the groups
 * @property {string[]} states the states that the filter offers
 * @property {(group: any) => (Node | string)[]} cells
 * @property {(prefix: string) => (Node | string)[]} nothing says where else to look if no group matches
 */

const pageRows = 25;
const filter = $("filter").elements;

/** @type {Table | undefined} */
let table;
/**
 * The last group of each page before this one.
 * @type {string[]}
 */
let pages = Array.isArray(history.state) ? history.state : [];
/** @type {string | undefined} */
let next;
let asked = 0;
/** @type {any[]} */
let rows = [];

const inURL = new URLSearchParams(location.search);
filter.prefix.value = inURL.get("prefix") ?? "";

/**
 * showTable loads and shows the current page of the table.
 * @param {Table} current
 */
export async function showTable(current) {
  if (!table) filter.state.append(...current.states.map(name => new Option(name, name, false, name === inURL.get("state"))));
  table = current;
  const mine = ++asked, prefix = filter.prefix.value.trim();
  const list = await get(current.path, { prefix, state: filter.state.value, after: pages.at(-1), limit: pageRows });
  if (mine !== asked) return; // the filter has changed meanwhile
  next = list.next;
  disable($("next"), !next);
  disable($("previous"), pages.length === 0);
  show($("matches"), count(list.total));
  rows = list.groups;
  showRows();
  fill($("nothing"), list.total === 0 && prefix && !filter.state.value ? [make("span", "", ...current.nothing(prefix))] : []);
}

/** showRows draws the rows that were last loaded. */
export function showRows() {
  fill($("rows"), rows.map(g => make("tr", "", ...(table?.cells(g) ?? []).map(cell => make("td", "", cell)))));
}

/**
 * How many groups were in each state just before the lists on the page were loaded.
 * @type {Record<string, number>}
 */
let listed = {};
/**
 * How many groups the headline counts in each state.
 * @type {Record<string, number>}
 */
let counted = {};

/**
 * paleIfWorse makes the lists of groups look old if the headline counts more troubles than they show. They take longer to load.
 * @param {Record<string, number>} states how many groups are in each state now
 */
export function paleIfWorse(states) {
  counted = states;
  $("groups").classList.toggle("old-lists", ["unavailable", "unstarted", "degraded"].some(state => states[state] > listed[state]));
}

/**
 * markListed records that the lists of groups were loaded.
 * @param {Record<string, number>} states how many groups were in each state before that load
 */
export function markListed(states) {
  listed = states;
  paleIfWorse(counted);
}

/** @param {string[]} before */
function turnTo(before) {
  pages = before;
  history.replaceState(pages, "");
  next = undefined;
  if (table) showTable(table).catch(markOld);
}

function applyFilter() {
  turnTo([]);
  history.replaceState(history.state, "", `./${search({ prefix: filter.prefix.value.trim(), state: filter.state.value })}`);
}

/**
 * findGroup shows the groups whose names begin with a prefix.
 * @param {string} prefix
 */
export function findGroup(prefix) {
  [filter.prefix.value, filter.state.value] = [prefix, ""];
  filter.prefix.focus();
  applyFilter();
}

/**
 * problemsOf returns the last cell of a group's row.
 * @param {{problems?: import("./parts.js").Finding[]}} group
 */
export const problemsOf = group => group.problems?.map(f => `${f.member ?? ""} ${f.kind}`.trim()).join(", ") ?? "";

$("filter").oninput = applyFilter;
$("filter").onsubmit = (/** @type {Event} */ e) => e.preventDefault();
$("next").onclick = () => next && turnTo([...pages, next]);
$("previous").onclick = () => turnTo(pages.slice(0, -1));
