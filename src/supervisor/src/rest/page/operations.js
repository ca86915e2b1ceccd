// The operations that the page offers: their routes, form fields and previews.

import { el } from "./dom.js";
import { bytes, span } from "./format.js";

const ROLES = ["viewer", "operator", "admin"];
const ALL = ["mariadb", "redis", "seaweedfs"];
const PAUSABLE = [...ALL, "backup"];

// A field's name is its key in the request. Empty fields are omitted.
const text = (name, label, more) => ({ name, label, type: "text", ...more });
const number = (name, label, more) => ({ name, label, type: "number", parse: Number, ...more });
const flag = (name, label) => ({ name, label, type: "checkbox" });
const choice = (name, label, options, more) => ({ name, label, options, ...more });

/** A choice of members. Without a `fallback` text, one must be chosen. */
function node(name, label, members, fallback) {
  const options = members.map(it => [it.name, `${it.name} (${it.role}, ${it.state})`]);
  return choice(name, label, [["", fallback ?? "Select…"], ...options], { required: !fallback });
}

const having = (cluster, role) => cluster.members.filter(it => it.role === role);
const rebuilding = cluster => cluster.members.filter(it => it.rebuild);
const rate = number("rate_mib", "Rate limit in MiB/s", { placeholder: "As configured" });

/**
 * `body` adapts the form's values, `preview` words the dry run's reply, and `pin` takes from that reply what ties the request to it.
 * An operation with `effect` has no dry run, and one with `wholeTier` names no cluster.
 */
export const OPERATIONS = {
  switchover: {
    engines: ["mariadb"], label: "Switch over", path: "/v1/switchover",
    about: "Promotes a replica. Clients wait briefly, and no write is lost.",
    fields: it => [node("to", "New primary", having(it, "replica"), "The best replica")],
    preview: ({ plan }) => [
      `${plan.from} hands over to ${plan.to}, which first applies ${plan.backlog} transactions`,
      `writes wait for at most ${span(plan.freeze_limit_ms)}; after that, ${plan.from} continues as primary`,
    ],
    pin: ({ epoch }) => ({ epoch }),
  },
  rebuild: {
    engines: ["mariadb"], label: "Rebuild", path: "/v1/rebuild",
    about: "Replaces a node's data directory with a copy of another node's.",
    fields: it => [node("node", "Node", it.members), node("from", "Source", it.members, "The least busy replica")],
    preview: ({ rebuild }) => [`${rebuild.node} is rebuilt from ${rebuild.from}`
      + (rebuild.bytes ? `: ${bytes(rebuild.bytes)}, in about ${span(rebuild.copying_ms)}` : "")],
  },
  cancelRebuild: {
    engines: ["mariadb"], label: "Cancel rebuild", path: "/v1/rebuild", when: it => rebuilding(it).length,
    about: "Stops a rebuild that has not replaced the data directory yet.",
    fields: it => [node("node", "Node", rebuilding(it))],
    body: values => ({ ...values, cancel: true }),
    effect: body => `${body.node} keeps its current data`,
  },
  redisSwitchover: {
    engines: ["redis"], label: "Switch over", path: "/v1/redis/switchover",
    about: "Promotes a replica of one master. No write is lost.",
    fields: it => [node("node", "Master", having(it, "master")), node("to", "New master", having(it, "replica"), "Its best replica")],
  },
  fix: {
    engines: ["redis"], label: "Fix", path: "/v1/redis/fix",
    about: "Runs the pending repairs now.",
    fields: () => [choice("policy", "Lost shards", [["store", "Wait for their data"], ["cache", "Discard their data and serve the slots"]])],
  },
  reshard: {
    engines: ["redis"], label: "Reshard", path: "/v1/redis/reshard",
    about: "Migrates slots to a master. Give a number of slots or a range.",
    fields: it => [
      node("to", "Target", having(it, "master")),
      number("slots", "Number of slots"),
      { ...node("from", "Source", having(it, "master"), "All other masters"), parse: name => [name] },
      text("range", "Slot range", { placeholder: "For example 0-99" }),
    ],
  },
  rebalance: {
    engines: ["redis"], label: "Rebalance", path: "/v1/redis/rebalance",
    about: "Distributes the slots over the masters by weight.",
    fields: it => having(it, "master").map(master => number(master.name, "Weight of " + master.name, { placeholder: "1" })),
    body: weights => ({ weights }),
  },
  rollback: {
    engines: ["redis"], label: "Roll back", path: "/v1/redis/rollback",
    about: "Returns the keys of an unfinished slot migration to their source.",
    fields: () => [flag("offline", "Continue even if keys read as missing until they are back")],
  },
  add: {
    engines: ["redis"], role: "admin", label: "Add node", path: "/v1/redis/add",
    about: "Adds an empty, running server to the cluster.",
    fields: it => [
      text("node", "Address", { required: true, placeholder: "host:port" }),
      node("replica_of", "Replica of", having(it, "master"), "The master with the fewest replicas"),
      flag("master", "Add it as a master instead, with its share of the slots"),
    ],
  },
  remove: {
    engines: ["redis"], role: "admin", label: "Remove node", path: "/v1/redis/remove",
    about: "Takes a node out of the cluster and deletes its copy of the data.",
    fields: it => [node("node", "Node", it.members)],
  },
  policy: {
    engines: ["seaweedfs"], label: "Set policy", path: "/v1/storage/policy",
    about: "Sets the target and minimum number of copies for one bucket, or the default for all others.",
    fields: () => [
      text("bucket", "Bucket", { placeholder: "Empty for the default policy" }),
      number("copies", "Copies"),
      number("minimum", "Minimum copies for writes"),
      choice("apart", "Place the copies on different", [["", "Servers"], ["racks", "Racks"], ["centers", "Data centers"]]),
      number("grace_s", "Seconds before a missing copy is replaced", { placeholder: "As configured" }),
      rate,
      flag("remove", "Remove this policy"),
    ],
    body: values => ({ ...values, default: !values.bucket }),
  },
  repair: {
    engines: ["seaweedfs"], label: "Repair", path: "/v1/storage/repair",
    about: "Restores missing copies now.",
    fields: () => [rate, flag("scrub", "Also verify checksums and replace damaged copies")],
  },
  scrub: {
    engines: ["seaweedfs"], label: "Scrub", path: "/v1/storage/scrub",
    about: "Reads every copy and verifies its checksums.",
    fields: () => [rate],
  },
  drain: {
    engines: ["seaweedfs"], label: "Drain", path: "/v1/storage/drain",
    about: "Moves all volumes off a volume server.",
    fields: it => [node("server", "Volume server", having(it, "volume")), rate, flag("undo", "Return a drained server to service instead")],
  },
  backUp: {
    engines: ["backup"], wholeTier: true, label: "Back up", path: "/v1/backup/create",
    about: "Backs up all clusters now.",
  },
  verifyBackups: {
    engines: ["backup"], wholeTier: true, label: "Verify", path: "/v1/backup/verify",
    about: "Reads every file in the repository and verifies its checksum.",
  },
  drill: {
    engines: ["backup"], wholeTier: true, label: "Run drill", path: "/v1/backup/drill",
    about: "Restores into a scratch server and checks the result. The clusters are not changed.",
  },
  startMaintenance: {
    engines: ALL, label: "Maintenance", confirm: "Start maintenance", path: "/v1/maintenance",
    about: "Takes one node out of service. Stop it only after it has handed its role over.",
    fields: it => [node("node", "Node", it.members.filter(member => !member.maintenance))],
    body: values => ({ ...values, on: true }),
  },
  endMaintenance: {
    engines: ALL, label: "End maintenance", path: "/v1/maintenance", when: it => Object.keys(it.maintenance).length,
    about: "Returns a node to service.",
    fields: it => [choice("node", "Node", Object.keys(it.maintenance).map(name => [name, name]))],
    body: values => ({ ...values, on: false }),
  },
  pause: {
    engines: PAUSABLE, label: "Pause", path: "/v1/pause", when: it => !it.paused,
    about: "Stops automatic actions in this cluster.",
    fields: () => [choice("for_ms", "Duration",
      [[1800000, "30 minutes"], [7200000, "2 hours"], [28800000, "8 hours"], ["", "Until resumed"]], { parse: Number })],
  },
  resume: { engines: PAUSABLE, label: "Resume", path: "/v1/resume", when: it => it.paused, about: "Enables automatic actions again." },
  cancelJob: {
    engines: [], label: "Cancel job", path: "/v1/jobs/{id}/cancel",
    about: "Stops the job after its current step. Completed steps are not undone.",
  },
  transfer: {
    engines: ["supervisors"], role: "admin", label: "Transfer leadership", path: "/v1/raft/transfer",
    about: "Makes another supervisor the Raft leader. Clients are not affected.",
    fields: it => [choice("to", "New leader",
      it.supervisors.filter(member => member.role === "follower").map(member => [member.id, member.id]), { required: true })],
    effect: body => `${body.to} becomes the leader and continues the running jobs`,
  },
};

export const mayRun = (id, caller) => ROLES.indexOf(caller.role) >= ROLES.indexOf(OPERATIONS[id].role ?? "operator");

export const button = (id, cluster, job) =>
  el("button", { type: "button", "data-operation": id, "data-cluster": cluster, "data-job": job }, OPERATIONS[id].label + "…");

/** A button for each operation that the caller may run on this cluster. */
export function buttons(cluster, caller) {
  const applies = ([id, it]) => it.engines.includes(cluster.engine) && mayRun(id, caller) && (!it.when || it.when(cluster));
  return el("div", { class: "actions" }, Object.entries(OPERATIONS).filter(applies).map(([id]) => button(id, cluster.name)));
}
