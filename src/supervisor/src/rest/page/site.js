// The first screen: one row per host, and each service's availability in this month.

import { details, dim, el, hostName, state, table } from "./dom.js";
import { span, time } from "./format.js";

const SERVICES = { supervision: "Failover", sql: "SQL", redis: "Redis", s3: "S3", inference: "Inference", backups: "Backups", applications: "Applications" };
const DATA = ["supervision", "sql", "redis", "s3"];
const OUTAGES_MAX = 100;

/** The roles of some servers, with those that are not healthy marked. */
function roles(host, servers) {
  const counts = Map.groupBy(servers, it => it.role);
  return [...counts].map(([role, same], at) => {
    const isWell = role === "router" || host.state === "down" || same.every(it => it.state === "healthy");
    const text = same.length > 1 ? `${same.length} ${role}s` : role;
    return [at > 0 && ", ", el("span", { class: host.state === "down" ? "dim" : isWell ? null : "bad" }, text, !isWell && " (not healthy)")];
  });
}

function ifLost(host) {
  if (host.state === "down") return dim("–");
  for (const [outcome, kind, verb] of [["stops", "bad", "would stop"], ["unknown", "warn", "unknown"], ["single_point", "dim", "would stop"]]) {
    const found = host.forecast.filter(it => it.outcome === outcome);
    const names = [...new Set(found.map(it => SERVICES[it.service]))].join(", ");
    if (found.length) return el("span", { class: kind, title: found.map(it => it.note).join("\n") }, `${names}: ${verb}`);
  }
  return "all continue";
}

export function hostsCard(site) {
  if (!site) return null;
  const rows = site.hosts.map(host => [el("b", {}, hostName(host.name)), state(host.state),
    ...DATA.map(service => roles(host, host.servers.filter(it => it.service === service))),
    roles(host, host.servers.filter(it => !DATA.includes(it.service))), ifLost(host)]);
  const rotations = (site.rotations ?? []).map(it => it.name);
  const restarts = (site.pending_restarts ?? []).map(it => [it.host ?? dim("unknown"), it.unit ?? it.name]);
  return el("section", { class: "card", id: "hosts" },
    el("div", { class: "title" }, el("h2", {}, "Hosts"), `The site ${site.survival}.`),
    table(["Host", "State", "Supervisor", "SQL", "Redis", "S3", "Other", "If it were lost"], rows, "wide"),
    rotations.length > 0 && el("p", { class: "warn" }, `Unfinished rotation of secrets: ${rotations.join(", ")}`),
    restarts.length > 0 && details(`Need a restart to apply a change (${restarts.length})`, table(["Host", "Process"], restarts)));
}

export function availabilityCard(report) {
  if (!report?.services.length) return null;
  const rows = report.services.map(it => [el("b", {}, SERVICES[it.service]),
    // Rounding must not meet the target.
    el("span", { class: it.percent >= report.target_percent ? "good" : "warn" }, (Math.floor(it.percent * 1e4) / 1e4).toFixed(4) + " %"),
    span(it.down_ms), span(it.unknown_ms),
    it.budget_left_ms < 0 ? el("span", { class: "bad" }, span(-it.budget_left_ms) + " over") : span(it.budget_left_ms)]);
  const outages = report.services.flatMap(it => it.outages.map(outage => ({ ...outage, service: it.service })))
    .sort((one, other) => other.start_unix_ms - one.start_unix_ms);
  const listed = outages.slice(0, OUTAGES_MAX).map(it => [time(it.start_unix_ms), SERVICES[it.service], span(it.length_ms), it.cause]);
  return el("section", { class: "card", id: "availability" },
    el("div", { class: "title" }, el("h2", {}, "Availability"), dim(`${report.month} (UTC), target ${report.target_percent} %`)),
    table(["Service", "Available", "Down", "Unknown", "Budget left"], rows, "wide"),
    outages.length > 0 && details(`Outages (${outages.length})`, table(["Start", "Service", "Length", "Cause"], listed)));
}
