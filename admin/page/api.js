// Sends requests to the admin API beside the page, and tells its answers from those of a proxy.

/** What the headers of the answers have said about the program. */
export const program = {
  /** The name of a program of package service, or "". */
  service: "",
  /** The relative URL of the cluster's page, or "" outside a cluster. */
  clusterPage: "",
};

/** NoAnswer is the error of a request that the process has not answered. A proxy may have answered in its place. */
export class NoAnswer extends Error {}

/** Refusal is an error that the process has answered with. */
export class Refusal extends Error {
  /** @param {{error: string, changed?: string, next?: string}} failure */
  constructor({ error, changed, next }) {
    super(error);
    this.changed = changed;
    this.next = next;
  }
}

/** @typedef {Record<string, string | number | boolean | null | undefined>} Parameters */

/**
 * search returns the query of a URL, without the parameters that are empty.
 * @param {Parameters} parameters
 */
export function search(parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value).map(([name, value]) => [name, String(value)]);
  return given.length ? `?${new URLSearchParams(given)}` : "";
}

/** @param {string} text */
function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * request returns the JSON of a successful answer, or undefined if the answer is empty.
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<any>}
 */
async function request(path, options) {
  let response, text;
  try {
    // A browser refuses to fetch a relative URL if that of the page has a user name and a password.
    response = await fetch(new URL(path, location.origin + location.pathname), options);
    text = (await response.text()).trim();
  } catch (e) {
    throw new NoAnswer(/** @type {Error} */ (e).message);
  }
  const { headers, ok, status } = response, body = parse(text);
  program.service = decodeURIComponent(headers.get("Raft-Service") ?? "") || program.service;
  program.clusterPage = headers.get("Raft-Cluster-Page") ?? program.clusterPage;
  if (ok && (body || (!text && options.method === "POST"))) return body;
  if (typeof body?.error === "string" && body.error) {
    // In a cluster, one process relays the requests for the others.
    throw / has no answer from /.test(body.error) ? new NoAnswer(body.error) : new Refusal(body);
  }
  const words = text && headers.get("Content-Type")?.startsWith("text/plain") ? text.slice(0, 500) : "";
  if (words && !ok && status < 500) throw new Refusal({ error: words });
  if (words && !ok && options.method === "POST") throw new Refusal({ error: words, changed: "maybe" });
  throw new NoAnswer(`A proxy or another server has answered instead, with HTTP status ${status}${words && `: ${words}`}`);
}

/** @type {(path: string, parameters?: Parameters, milliseconds?: number) => Promise<any>} */
export const get = (path, parameters = {}, milliseconds = 20_000) =>
  request(path + search(parameters), { cache: "no-store", signal: AbortSignal.timeout(milliseconds) });

/**
 * post has no time limit, because a change can take as long as a new member needs to catch up. Its header makes the
 * process refuse a change that the library would undo.
 * @type {(path: string, form: Record<string, string>) => Promise<any>}
 */
export const post = (path, form) => request(path, { method: "POST", headers: { "Raft-Page": "true" }, body: new URLSearchParams(form) });
