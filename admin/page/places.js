// Says where the page of a group is, and where its neighbors are.

import { program, search } from "./api.js";
import { directPage, followLinks, pageAt, pageOfCluster, pageOfProcess, substitute } from "./links.js";
import { $, showLink } from "./parts.js";

/** The ID of the group if it is one of a Host's groups, and otherwise null. */
export const hosted = new URLSearchParams(location.search).get("group");
/** The query that names the group in a request. */
export const query = search({ group: hosted });
/** The label with the URL of a member's own page, see admin.URLLabel. */
export const urlLabel = "admin-url";

/**
 * pageOf returns the address of a member's page, or "".
 * @param {import("./group.js").Member} member
 */
export function pageOf({ id, description }) {
  if (program.clusterPage) return pageOfProcess(id) + (query || "directory/");
  const page = pageAt(description?.labels?.[urlLabel]);
  return page && page + query;
}

/**
 * showWaysOut links to the lists of groups. If the page has no status, it also links to the group on another process.
 * @param {string} self the process that serves the page, or "" while it does not answer
 */
export function showWaysOut(self) {
  const clusterPage = pageOfCluster();
  // In a cluster, a process that lacks the group sends the browser on to one that has it.
  if (clusterPage || hosted !== null) followLinks(id => directPage(id) + (query || "directory/"));
  showLink($("all"), clusterPage || (hosted === null ? "" : directPage(substitute()) || "./"), "All groups");
  showLink($("to-process"), clusterPage && self && pageOfProcess(self), `Groups of ${self}`);
  showLink($("elsewhere"), clusterPage && query && !self ? clusterPage + query : "", "Look for this group on other processes");
}
