// Jobs and events.

import { details, dim, el, rich, state, table } from "./dom.js";
import { time, title } from "./format.js";
import { button, mayRun } from "./operations.js";

const EVENTS_SHOWN = 100;
// A job that has ended stays unfolded for this long.
const RECENT_MS = 60000;

const source = it => it.engine ? title(it.engine, it.cluster) : "Supervisors";
const nowrap = content => el("span", { class: "time" }, content);

/** A backup job counts only its current step, in varying units. */
function progress({ engine, done, total, ended_unix_ms: ended }) {
  if (!total || (engine === "backup" && ended)) return null;
  const text = engine === "backup" ? `${Math.min(100, Math.floor(100 * done / total))}%` : `${done} of ${total}`;
  return nowrap([el("progress", { max: total, value: done, "aria-label": "Progress" }), " " + text]);
}

function jobTable(list, caller) {
  return table(["Job", "Cluster", "Task", "State", "Progress", ""], list.map(job => [
    el("b", {}, job.id),
    nowrap(source(job)),
    [rich(job.what), el("div", {}, dim(`${time(job.started_unix_ms)} by ${job.by}`, job.why && ": " + job.why))],
    state(job.state),
    [
      progress(job),
      el("div", {}, dim(rich(job.detail))),
    ],
    job.state === "running" && mayRun("cancelJob", caller) && button("cancelJob", job.cluster, job.id),
  ]), "wide");
}

export function jobs(all, caller) {
  if (!all.length) return null;
  const isCurrent = job => job.ended_unix_ms === null || Date.now() - job.ended_unix_ms < RECENT_MS;
  const current = all.filter(isCurrent).reverse(), earlier = all.filter(job => !isCurrent(job)).reverse();
  return el("section", { class: "card" },
    el("div", {}, current.length > 0 && [el("div", { class: "title" }, el("h2", {}, "Jobs")), jobTable(current, caller)]),
    earlier.length > 0 && details(`Earlier jobs (${earlier.length})`, jobTable(earlier, caller)));
}

/** The newest events that contain every word of `query`. */
export function eventTable(events, query) {
  const words = query.toLowerCase().split(/\s+/);
  const found = events.filter(event => {
    const text = [source(event), event.kind, event.what, event.by].join(" ").toLowerCase();
    return words.every(word => text.includes(word));
  });
  if (!found.length) return el("p", { class: "dim" }, events.length ? `None of the last ${events.length} events matches.` : "No events yet.");
  const rows = found.slice(-EVENTS_SHOWN).reverse()
    .map(it => [nowrap(dim(time(it.at_unix_ms))), nowrap(source(it)), rich(it.what), dim(it.kind), it.by]);
  return [
    table(["Time", "Cluster", "Event", "Kind", "By"], rows, "wide"),
    found.length > rows.length && el("p", { class: "dim" }, `The newest ${rows.length} of ${found.length}. Search to find older ones.`),
  ];
}
