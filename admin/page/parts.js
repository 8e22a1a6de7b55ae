// What the pages of a group, a Host and a cluster share. Text always enters them as text, never as HTML.

export const $ = id => document.getElementById(id);
export const number = n => Math.round(n).toLocaleString("en");
export const count = n => (n === 1 ? "1 group" : `${number(n)} groups`);

export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function show(element, text) {
  if (element.textContent !== text) element.textContent = text; // or it would be read aloud again
}

export function make(tag, className, ...children) {
  const e = document.createElement(tag);
  e.className = className;
  e.append(...children);
  return e;
}

// fill replaces only the nodes that differ, so that a link keeps the focus and gets its click.
export function fill(parent, children) {
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
  children.forEach((child, i) => {
    const old = parent.childNodes[i];
    if (old?.open) child.open = true; // details stay unfolded
    if (!old) parent.append(child);
    else if (old.cloneNode().isEqualNode(child.cloneNode())) fill(old, [...child.childNodes]);
    else old.replaceWith(child);
  });
}

const sentence = text => `${text[0].toUpperCase()}${text.slice(1)}.`;

// finding returns the element for a problem or a warning. A transport's own error is long, so it is
// folded away behind the word "unreachable". In a cluster, it ends the text about a silent process.
export function finding({ member, kind, text }) {
  const about = words => (member ? `${member}: ${words}` : sentence(words));
  const folded = (summary, error) => make("details", "", make("summary", "", summary), error);
  if (kind === "unreachable") return folded(about(kind), sentence(text));
  const [, advice, error] = (kind === "silent" && text.match(/^(.*?)\. The error is: (.*)/s)) || [];
  if (error) return make("div", "", make("p", "", about(advice)), folded("Unreachable.", error));
  return make("p", "", about(text));
}

export async function get(path, parameters = {}) {
  const given = Object.entries(parameters).filter(([, value]) => value);
  // A browser refuses to fetch a relative URL if that of the page has a user name and a password.
  const page = location.origin + location.pathname;
  const r = await fetch(new URL(`${path}?${new URLSearchParams(given)}`, page),
    { cache: "no-store", signal: AbortSignal.timeout(20_000) });
  const body = await r.json();
  if (!r.ok) throw new Error(body.error);
  service = decodeURIComponent(r.headers.get("Raft-Service") ?? "");
  return body;
}

let service = ""; // the name of a program of package service

// named puts the name of the service before a title.
export const named = title => service ? `${service} · ${title}` : title;

export function showFailure(e) {
  $("failure").hidden = !e;
  document.body.className = e ? "stale" : "";
  if (e) show($("failure"), `The status could not be loaded: ${e.message}`);
}

// keepShowing asks less often the longer the answers take, and not at all while nobody looks.
export async function keepShowing(update) {
  const begin = performance.now();
  await update().then(() => showFailure(), showFailure);
  const pause = Math.min(10_000, Math.max(1000, 20 * (performance.now() - begin)));
  setTimeout(() => requestAnimationFrame(() => keepShowing(update)), pause);
}
