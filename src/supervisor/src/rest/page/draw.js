// From the API's answers to the page. Everything goes through text nodes: what servers and operators wrote is never taken for markup.

export function el(tag, attributes, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes || {})) if (value) node.setAttribute(name, value);
  node.append(...children.flat(3).filter(child => child !== null && child !== undefined && child !== ""));
  return node;
}

/** Makes `old` look like `fresh` and touches only what differs, so that a selection, the focus and what was unfolded stay. */
export function morph(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName !== fresh.nodeName) { old.replaceWith(fresh); return; }
  if (old.nodeType === Node.TEXT_NODE) { old.data = fresh.data; return; }
  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const [before, after] = [[...old.childNodes], [...fresh.childNodes]];
  after.forEach((child, at) => before[at] ? morph(before[at], child) : old.append(child));
  before.slice(after.length).forEach(child => child.remove());
}

export function time(millis) {
  const moment = new Date(millis), clock = moment.toLocaleTimeString();
  return moment.toDateString() === new Date().toDateString() ? clock : moment.toLocaleDateString() + " " + clock;
}

export function span(millis) {
  if (millis === null || millis === undefined) return "–";
  if (millis < 1000) return millis + " ms";
  const seconds = Math.round(millis / 1000);
  if (seconds < 120) return seconds + " s";
  if (seconds < 7200) return Math.round(seconds / 60) + " min";
  return seconds < 172800 ? Math.round(seconds / 3600) + " h" : Math.round(seconds / 86400) + " days";
}

const TONES = {
  good: ["healthy", "open", "leader", "follower"],
  warn: ["joining", "lagging", "rebuilding", "elected", "revoking", "forming", "learner", "unknown", "warning"],
  bad: ["down", "silent", "stuck", "diverged", "blocked", "unreachable", "absent", "critical"],
};
const tone = word => Object.keys(TONES).find(it => TONES[it].includes(word)) || "";
const state = word => el("span", { class: "state " + tone(word) }, word);
// Two seconds are the limit from which a reading may be wrong; below it the number would only flicker.
const heard = (millis, old = 2000) => millis === null || millis === undefined ? el("span", { class: "dim" }, "–")
  : millis < old ? "now" : el("span", { class: "bad" }, span(millis) + " ago");

/** What stands between backticks is a command. */
const rich = text => text.split("`").map((part, at) => at % 2 ? el("code", {}, part) : part);

/** Narrow screens show the rows of a `wide` table as blocks. */
function table(heads, rows, kind) {
  const cell = (it, at) => el("td", { "data-head": heads[at] }, it);
  return el("table", { class: kind }, el("thead", {}, el("tr", {}, heads.map(head => el("th", { scope: "col" }, head)))),
    el("tbody", {}, rows.map(row => el("tr", {}, row.map(cell)))));
}

const section = (title, content) => content && el("section", {}, el("h2", {}, title), content);

/** Whether clients' writes are carried out, and who carries them out, in one sentence. */
export function headline(cluster) {
  const primary = cluster.nodes.find(it => it.id === cluster.primary);
  const [text, mood] = {
    forming: ["Waiting for the first primary", "warn"],
    revoking: ["A new primary is being chosen", "warn"],
    elected: [cluster.primary + " is taking over", "warn"],
    blocked: ["Writes are blocked", "bad"],
    unknown: ["It is not known whether writes go on", "bad"],
    open: primary?.state === "healthy" ? ["Open for writes", "good"] : ["The primary is " + (primary?.state || "unknown"), "bad"],
  }[cluster.phase];
  const next = cluster.forecast, backlog = next.backlog ? `, after ${next.backlog} transactions (${span(next.applying_ms)})` : "";
  const outcome = next.successor ? [el("b", {}, next.successor), " would take over" + backlog + "."]
    : [el("b", { class: "bad" }, (next.uncertain ? "perhaps " : "") + "nobody would take over"), ": " + next.note + "."];
  return el("div", { id: "headline" }, el("p", { class: "headline " + mood }, text),
    el("p", {}, cluster.phase === "open" ? [el("b", {}, cluster.primary), " has been primary for " + span(cluster.phase_ms) + ", epoch " + cluster.epoch + ". "]
      : "Epoch " + cluster.epoch + ", for " + span(cluster.phase_ms) + ". ",
    !cluster.primary ? [] : ["If the primary's machine were lost now, ", ...outcome]));
}

function node(cluster, it) {
  const role = it.role === "none" ? "–" : it.role;
  return [el("b", {}, it.id), it.role === "primary" ? el("b", {}, role) : role,
    [state(it.state), it.note && it.state !== "healthy" ? el("div", { class: "dim" }, it.note) : null, it.rebuild ? rebuild(it.rebuild) : null],
    cluster.ack_set.includes(it.id) ? "yes" : el("span", { class: "dim" }, it.role === "primary" ? "–" : "no"),
    it.role === "primary" ? el("span", { class: "dim" }, "–") : span(it.lag_ms), heard(it.age_ms), el("code", {}, it.gtid || "–")];
}

function rebuild(it) {
  const bar = it.total ? el("progress", { max: it.total, value: Math.min(it.copied, it.total), "aria-label": "copied" }) : null;
  const left = it.remaining_ms === null ? "" : ", " + span(it.remaining_ms) + " left";
  return el("div", {}, it.step + left, " ", bar, el("div", { class: "dim" }, "asked for by " + it.by + ": " + it.why));
}

function findings(doctor) {
  // What is held back has a section of its own.
  const cluster = doctor.cluster.filter(it => it.code !== "held_back");
  const all = [...cluster.map(it => ["cluster", it]), ...doctor.nodes.flatMap(at => at.findings.map(it => [at.node, it]))];
  return all.length ? table(["Where", "Severity", "Problem", "What to do"], all.map(([where, it]) =>
    [el("b", {}, where), state(it.severity), [rich(it.problem), el("div", { class: "dim" }, it.lost_guarantee)], rich(it.remedy)]), "wide") : null;
}

function epoch(it) {
  const took = it.opened_after_ms === null ? "not open yet" : "open after " + span(it.opened_after_ms);
  return el("details", {}, el("summary", {}, el("b", {}, "Epoch " + it.epoch), " " + (it.primary || "nobody yet") + " ",
      el("span", { class: "dim" }, it.cause + ", " + time(it.began_unix_ms) + ", " + took)),
    el("ul", {}, it.evidence.map(seen => el("li", {}, el("b", {}, seen.source), ": " + seen.fact))),
    Object.keys(it.positions).length ? table(["Node", "Had received"],
      Object.entries(it.positions).map(([name, at]) => [name, el("code", {}, at || "nothing")])) : null);
}

function held(it) {
  return el("li", {}, el("b", {}, it.what), " waits for " + it.waiting_for,
    it.until_ms === null ? null : el("span", { class: "dim" }, ", for " + span(it.until_ms) + " at most"));
}

function redis(cluster) {
  const shards = cluster.shards.map(it => [el("b", {}, it.master || "nobody"), state(it.serves ? "healthy" : "down"), it.slots,
    it.replicas.join(", ") || "–", it.successor || el("span", { class: "bad" }, "nobody")]);
  return section(`Redis Cluster ${cluster.name}: ${cluster.served} of 16384 slots are served`, el("div", {},
    table(["Master", "State", "Slots", "Replicas", "Would take over"], shards, "wide"),
    work(cluster)));
}

function seaweedfs(cluster) {
  const servers = (cluster.volume_servers || []).map(it => [el("b", {}, it.address), state(it.answers ? "healthy" : "silent"), it.rack,
    String(it.volumes), el("span", it.only_copies ? { class: "bad" } : {}, String(it.only_copies)), String(it.free)]);
  const volumes = cluster.volumes ? `${cluster.volumes[1]} of ${cluster.volumes[0]} volumes are complete` : "no master answers";
  return section(`SeaweedFS ${cluster.name}: ${volumes}`, el("div", {},
    servers.length ? table(["Volume server", "State", "Rack", "Volumes", "Only copies", "Free slots"], servers, "wide") : null,
    work(cluster)));
}

/** What runs and waits in a cluster of another engine, and what was mended last. */
function work({ held_back = [], running = [], repairs }) {
  const last = [...repairs].reverse().slice(0, 5).map(it =>
    [el("span", { class: "dim time" }, time(it.at_unix_ms)), rich(it.problem + ": " + (it.failed ? "failed: " + it.failed : it.steps.join("; ")))]);
  const now = [...running.map(it => el("li", {}, "runs: " + it.what)), ...held_back.map(held)];
  return [now.length ? el("ul", {}, now) : null, last.length ? table(["Time", "What"], last) : null];
}

/** All below the headline. `doctor` is null where another supervisor leads and cannot be reached. */
export function picture({ status, doctor, epochs, events }) {
  const cluster = status.clusters[0], pause = cluster.paused;
  return el("div", { id: "picture" },
    pause ? el("div", { class: "banner" }, "Automatic action is paused by " + pause.by + " since " + time(pause.at_unix_ms)
      + (pause.until_unix_ms ? " until " + time(pause.until_unix_ms) : "") + ": " + pause.why) : null,
    cluster.alarms.map(alarm => el("div", { class: "banner bad", role: "alert" }, el("span", {}, rich(alarm)))),
    section("Nodes", table(["Node", "Role", "State", "Acknowledges", "Lag", "Answered", "Position"], cluster.nodes.map(it => node(cluster, it)), "wide")),
    (status.redis || []).map(redis),
    (status.seaweedfs || []).map(seaweedfs),
    doctor ? section("Findings", findings(doctor)) : null,
    cluster.held_back.length ? section("Held back", el("ul", {}, cluster.held_back.map(held))) : null,
    el("div", { class: "pair" },
      section("Supervisors", table(["Id", "Role", "Heard"], cluster.supervisors.map(it =>
        [el("a", { href: it.api + "/", title: it.api }, it.id), state(it.role), heard(it.silent_ms)]))),
      section(cluster.router_count > cluster.routers.length ? `Routers: ${cluster.routers.length} of ${cluster.router_count}` : "Routers", cluster.routers.length ? table(["Id", "Epoch", "Clients", "Waiting", "Heard"], cluster.routers.map(it =>
        [el("b", {}, it.id), String(it.confirmed ?? "–"), String(it.connections ?? "–"), String(it.held ?? "–"), heard(it.silent_ms, 5000)]))
        : el("p", { class: "dim" }, "None is connected."))),
    el("div", { class: "pair" },
      section("Epochs", el("div", {}, epochs.slice(-8).reverse().map(epoch))),
      section("Events", table(["Time", "What"], [...events].reverse().slice(0, 12).map(it =>
        [el("span", { class: "dim time" }, time(it.at_unix_ms)), it.by === "planner" ? it.what : [it.what, el("span", { class: "dim" }, ", by " + it.by)]])))));
}
