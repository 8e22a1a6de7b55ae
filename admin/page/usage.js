// Shows the data and the slowest calls of the member or process that serves the page.

import { $, fill, make, number, size } from "./parts.js";

// moment writes a time as "inspect state --before" takes it. It rounds up, to stay within reach.
const moment = time => `${new Date(Date.parse(time) + 1000).toISOString().slice(0, 19)}Z`;

function duration(seconds) {
  const units = [[86400, "days"], [3600, "h"], [60, "min"], [1, "s"], [1e-3, "ms"], [1e-6, "µs"]];
  const [length, unit] = units.find(([length]) => seconds >= 2 * length) ?? units.at(-1);
  return `${number(seconds / length)} ${unit}`;
}

const ago = time => `${duration(Math.max(2, (Date.now() - Date.parse(time)) / 1000))} ago`;

function facts({ store, snapshot, last_backup: backup, earliest_state: state, earliest_entry: entry }) {
  const reads = store && store.cache_hits + store.cache_misses;
  const logReachesFurther = entry && (!state || Date.parse(entry) < Date.parse(state));
  return Object.entries({
    "State on disk": store && size(store.bytes),
    "Cache hits": reads && `${Math.floor(100 * store.cache_hits / reads)}%`,
    "Last snapshot": !store && snapshot && size(snapshot.bytes), // beside a store, it has only metadata
    "Last scheduled backup": backup ? ago(backup) : "none reported",
    "Can go back to": state && moment(state),
    "Can continue any backup since": logReachesFurther && moment(entry),
  }).filter(([, value]) => value).map(([name, value]) => make("div", "", make("dt", "", name), make("dd", "", value)));
}

function table(calls) {
  const row = (tag, ...cells) => make("tr", "", ...cells.map(cell => make(tag, "", cell)));
  return make("table", "",
    make("thead", "", row("th", "Slowest calls since the start", "Calls", "Mean", "Total")),
    make("tbody", "", ...calls.map(c => row("td",
      `${c.kind} ${c.name}`, number(c.calls), duration(c.mean_seconds), duration(c.mean_seconds * c.calls)))));
}

export function showUsage(status) {
  $("usage").hidden = false;
  fill($("usage"), [make("h2", "", `On ${status.id}`), make("dl", "", ...facts(status)),
    ...(status.slowest_calls ? [table(status.slowest_calls)] : [])]);
}
