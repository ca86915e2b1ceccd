// One card per cluster, and one for the supervisors.

import { backupCard } from "./backup.js";
import { details, dim, el, hostName, rich, state, table } from "./dom.js";
import { ENGINES, span, time } from "./format.js";
import { graphs } from "./graphs.js";
import { buttons } from "./operations.js";
import { mariadbMembers, topology } from "./topology.js";

/** Joins each cluster's summary with its status, members, samples and epochs. `status` is undefined before the first poll. */
export function collectClusters({ status: all, history, epochs }) {
  return all.overview.clusters.map(summary => {
    if (summary.engine === "backup") return { ...summary, status: all.backup };
    const isMariadb = summary.engine === "mariadb", named = it => it.name === summary.name;
    const status = (isMariadb ? all.clusters : all[summary.engine])?.find(named);
    return {
      ...summary,
      status,
      members: isMariadb ? mariadbMembers(status) : status?.members ?? [],
      samples: history?.clusters.find(named)?.samples ?? [],
      epochs: epochs.get(summary.name) ?? [],
    };
  });
}

/** Below `staleMs` the number would only flicker. */
function lastSeen(millis, staleMs) {
  if (millis === null) return dim("never");
  return millis < staleMs ? "now" : el("span", { class: "bad" }, span(millis) + " ago");
}

/** A table with a row for each server. Its second column is the host, if any is known. */
function serverTable(heads, servers, row, kind) {
  const withHost = ([name, ...rest], host) => servers.some(it => it.host) ? [name, host, ...rest] : [name, ...rest];
  return table(withHost(heads, "Host"), servers.map(it => withHost(row(it), hostName(it.host ?? "–"))), kind);
}

function epoch(it) {
  const took = it.opened_after_ms === null ? "not opened" : "open after " + span(it.opened_after_ms);
  return details([el("b", {}, "Epoch " + it.epoch), ` ${it.primary ?? "no primary"} `, dim(`${it.cause}, ${time(it.began_unix_ms)}, ${took}`)],
    el("ul", {},
      it.evidence.map(seen => el("li", {}, el("b", {}, seen.source), ": " + seen.fact)),
      Object.entries(it.positions).map(([node, gtid]) => el("li", {}, el("b", {}, node), ": had received " + (gtid || "nothing")))));
}

function mariadb({ status, epochs }) {
  const { forecast, routers } = status;
  const backlog = forecast.backlog ? ` after applying ${forecast.backlog} transactions (${span(forecast.applying_ms)})` : "";
  const successor = forecast.successor
    ? [el("b", {}, forecast.successor), ` would take over${backlog}.`]
    : [el("b", { class: "bad" }, forecast.uncertain ? "Failover is uncertain" : "No replica could take over"), ": ", rich(forecast.note), "."];
  return {
    facts: [
      status.phase === "open"
        ? [el("b", {}, status.primary), ` has been primary for ${span(status.phase_ms)}, in epoch ${status.epoch}. `]
        : `Epoch ${status.epoch} is ${status.phase}. `,
      status.primary && successor,
    ],
    more: [
      details(`Routers (${status.router_count > routers.length ? routers.length + " of " : ""}${status.router_count})`,
        serverTable(["Router", "Epoch", "Clients", "Waiting", "Seen"], routers,
          it => [it.id, it.confirmed ?? "–", it.connections ?? "–", it.held ?? "–", lastSeen(it.silent_ms, 5000)])),
      details("Epochs", el("div", { class: "nested" }, epochs.slice(-8).reverse().map(epoch))),
    ],
  };
}

function redis({ status }) {
  const name = address => status.members.find(it => it.address === address)?.name ?? address;
  const shards = status.shards.map(it => [name(it.master) ?? "none", state(it.serves ? "healthy" : "down"), it.slots,
    it.replicas.map(name).join(", ") || "–", name(it.successor) ?? el("span", { class: "bad" }, "none")]);
  return {
    facts: `${status.served} of 16384 slots are served. The policy is ${status.cache ? "cache" : "store"}.`,
    more: details(`Shards (${shards.length})`, table(["Master", "State", "Slots", "Replicas", "Successor"], shards, "wide")),
  };
}

function seaweedfs({ status }) {
  const servers = status.volume_servers.map(it => ({ ...it, host: status.members.find(member => member.address === it.address)?.host }));
  const capacity = it => [it.address, it.rack, it.volumes, el("span", { class: it.only_copies > 0 && "bad" }, it.only_copies), it.free];
  const policies = status.policies.map(it =>
    [it.bucket, it.copies, it.minimum, it.apart, it.writable ? "yes" : el("span", { class: "bad" }, "no")]);
  return {
    facts: status.volumes ? `${status.volumes[1]} of ${status.volumes[0]} volumes have all their copies.` : "No master leads.",
    more: [
      details("Capacity", serverTable(["Volume server", "Rack", "Volumes", "Only copies", "Free slots"], servers, capacity, "wide")),
      details(`Replication policies (${policies.length})`, table(["Bucket", "Copies", "Minimum", "Domain", "Writable"], policies, "wide")),
    ],
  };
}

function work({ running = [], held_back: waiting = [] } = {}) {
  return el("ul", {},
    running.map(it => el("li", {}, `Running for ${span(it.running_ms)}: ${it.what}`)),
    waiting.map(it => el("li", {}, "Held back: ", rich(it.what), dim("; waits for ", rich(it.waiting_for),
      it.until_ms !== null && `, for at most ${span(it.until_ms)}`))));
}

export function clusterCard(cluster, caller) {
  const { engine, name, paused, status } = cluster;
  if (engine === "backup") return backupCard(cluster, caller);
  const { facts, more } = status ? { mariadb, redis, seaweedfs }[engine](cluster) : { facts: cluster.summary };
  return el("section", { class: "card", id: "cluster-" + name },
    el("div", { class: "title" }, el("h2", {}, `${ENGINES[engine]} ${name}`), state(cluster.state), buttons(cluster, caller)),
    el("div", {}, facts, status?.automatic === false && " Automatic repair is off.",
      paused && el("div", { class: "banner" }, `Paused by ${paused.by} since ${time(paused.at_unix_ms)}`,
        paused.until_unix_ms && " until " + time(paused.until_unix_ms), ": " + paused.why)),
    el("div", { class: "body" },
      el("div", {}, topology(cluster.members), el("div", { class: "more" }, work(status), more)),
      graphs(engine, cluster.samples)));
}

export function supervisorCard({ overview, routers }, caller) {
  const row = it =>
    [el("b", {}, it.id), state(it.role), lastSeen(it.silent_ms, 2000), it.build?.version ?? "–", el("a", { href: it.api + "/" }, it.api)];
  return el("section", { class: "card", id: "supervisors" },
    el("div", { class: "title" }, el("h2", {}, "Supervisors"), !overview.quorum && el("b", { class: "bad" }, "no quorum"),
      buttons({ engine: "supervisors" }, caller)),
    serverTable(["Supervisor", "Role", "Seen", "Version", "API"], overview.supervisors, row, "wide"),
    routers && details(`Routers (${routers.length})`, serverTable(["Router", "Seen"], routers, it => [it.id, lastSeen(it.silent_ms, 5000)])));
}
