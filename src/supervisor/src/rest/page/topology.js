// The members of a cluster, grouped by host. Dead members stay in place.

import { dim, el, state, tone } from "./dom.js";
import { span } from "./format.js";

const ROLES = { primary: "primary", master: "master", replica: "replica", volume: "volume server", filer: "filer", gateway: "S3 gateway" };
// Each group starts a new row within its host.
const ROWS = [["primary", "master", "replica", "none"], ["volume"], ["filer", "gateway"]];
// Hosts are columns, unless one has more members than this.
const COLUMN_MAX = 4;
// An older reading may no longer be true.
const STALE_MS = 2000;

/** MariaDB nodes in the form that the other engines report their members in. */
export function mariadbMembers(status) {
  return status.nodes.map(node => ({
    name: node.id,
    address: node.door,
    host: node.host ?? node.door.replace(/:\d+$/, ""),
    role: node.role,
    state: node.state,
    maintenance: Boolean(node.maintenance),
    rebuild: node.rebuild,
    position: node.gtid,
    detail: [
      node.state !== "healthy" && node.note,
      node.role === "replica" && (status.ack_set.includes(node.id) ? "in the ack set" : "outside the ack set"),
      node.role === "replica" && node.lag_ms !== null && "lag " + span(node.lag_ms),
      node.age_ms >= STALE_MS && `last answered ${span(node.age_ms)} ago`,
    ].filter(Boolean).join(", "),
  }));
}

function rebuild(it) {
  return el("div", {},
    it.total > 0 && el("progress", { max: it.total, value: it.copied, "aria-label": "Copied" }),
    el("div", {}, it.step, it.remaining_ms !== null && `, ${span(it.remaining_ms)} left`),
    dim(`requested by ${it.by}: ${it.why}`));
}

function member(it) {
  return el("div", { class: "member is-" + tone(it.state), "data-role": it.role },
    el("div", {}, el("b", {}, it.name), state(it.state)),
    el("div", {}, el("span", { class: "role" }, ROLES[it.role]), " ", it.address !== it.name && dim(it.address)),
    it.maintenance && el("div", { class: "warn" }, "in maintenance"),
    it.position && el("div", {}, dim("GTID " + it.position)),
    it.detail && el("div", {}, dim(it.detail)),
    it.rebuild && rebuild(it.rebuild));
}

export function topology(members) {
  const compare = (one, other) => one.localeCompare(other, "en", { numeric: true });
  const sorted = [...members].sort((one, other) => compare(one.name, other.name));
  const hosts = [...new Set(members.map(it => it.host))].sort(compare);
  const isCrowded = hosts.some(host => members.filter(it => it.host === host).length > COLUMN_MAX);
  return el("div", { class: isCrowded ? "hosts stacked" : "hosts" }, hosts.map(host => {
    const rows = ROWS.map(roles => sorted.filter(it => it.host === host && roles.includes(it.role)));
    return el("div", { class: "host" }, el("h3", {}, "Host " + host),
      rows.filter(row => row.length).map(row => el("div", { class: "members" }, row.map(member))));
  }));
}
