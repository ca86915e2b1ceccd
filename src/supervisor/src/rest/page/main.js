// The session: login, polling, the event stream, and the move to another supervisor.

import { eventTable, jobs } from "./activity.js";
import { clusterCard, collectClusters, supervisorCard } from "./clusters.js";
import { Dialog } from "./dialog.js";
import { byId, el, render, show } from "./dom.js";
import { capitalize, span, time } from "./format.js";
import { inferenceCard } from "./inference.js";
import { OPERATIONS } from "./operations.js";
import { collectFindings, findings, headline, overallState } from "./overview.js";
import { availabilityCard, hostsCard } from "./site.js";
import { Refusal, Supervisors } from "./supervisors.js";

const POLL_INTERVAL_MS = 1000;
const EVENTS_MAX = 1000;

const supervisors = new Supervisors(location.origin);
const dialog = new Dialog(supervisors, reportResult);
// `switchover` is the cluster and epoch of one that was started here and has not ended.
let data = null, events = [], stream = null, switchover = null, polling = null;

/** Forgets the token and everything that it showed. */
function showLogin(error) {
  sessionStorage.removeItem("token");
  supervisors.token = "";
  stream?.abort();
  [data, events, stream, switchover] = [null, [], null, null];
  dialog.close();
  notice("");
  for (const id of ["account", "main", "lost"]) show(id, false);
  for (const id of ["overview", "site", "findings", "jobs", "month", "clusters", "events", "source"]) render(id);
  document.title = "Quorate";
  render("refused", error);
  show("refused", error);
  show("login", true);
  byId("token").focus();
}

function logIn(token) {
  supervisors.token = token;
  show("login", false);
  byId("token").value = "";
  poll();
}

function poll() {
  if (supervisors.token) polling ??= refresh().finally(() => { polling = null; });
}

/** Epochs change rarely, so they are read again only while the newest one is missing or not open. */
async function readEpochs({ name, epoch }) {
  const known = data?.epochs.get(name), newest = known?.at(-1);
  if (newest?.epoch === epoch && newest.opened_after_ms !== null) return [name, known];
  return [name, (await supervisors.optional("/v1/epochs?cluster=" + encodeURIComponent(name)))?.epochs ?? known];
}

async function refresh() {
  const token = supervisors.token;
  try {
    const status = await supervisors.status();
    const [caller, doctor, history, list, availability, ...epochs] = await Promise.all([
      data?.caller ?? supervisors.read("/v1/whoami"),
      ...["/v1/doctor", "/v1/history", "/v1/jobs"].map(path => supervisors.optional(path)),
      status.site && supervisors.optional("/v1/availability"),
      ...status.clusters.map(readEpochs),
    ]);
    if (supervisors.token !== token) return;
    sessionStorage.setItem("token", token);
    // Without hosts, the clusters are all there is to see.
    if (!data && !status.site) byId("servers").open = true;
    const kept = { availability: availability ?? data?.availability, history: history ?? data?.history, jobs: list?.jobs ?? data?.jobs ?? [] };
    data = { status, caller, doctor, ...kept, epochs: new Map(epochs), at: Date.now() };
    if (!stream) followEvents();
    draw();
  } catch (error) {
    if (supervisors.token !== token) return;
    if (error instanceof Refusal && [401, 403].includes(error.status)) showLogin("This token is not known here.");
    else await changeSupervisor();
  }
}

async function changeSupervisor() {
  const gone = supervisors.at;
  stream?.abort();
  notice("");
  if (byId("lost").hidden) markStale(`No answer from ${supervisors.name()}. Looking for another supervisor.`);
  try {
    await supervisors.seek();
    notice(`${supervisors.name(gone)} stopped answering at ${time(Date.now())}. The page has moved to ${supervisors.name()}.`);
    setTimeout(poll);
  } catch {
    const links = supervisors.others().map(at => [el("a", { href: at + "/" }, supervisors.name(at)), " "]);
    markStale(["No supervisor answers; the clusters serve without them. Retrying every second.",
      links.length > 0 && [" If your browser does not trust the others' certificates, open one: ", links]]);
  }
}

function markStale(message) {
  render("lost", message, data && ` The data below is from ${time(data.at)}, ${span(Date.now() - data.at)} ago.`);
  show("lost", true);
  document.title = "No answer – Quorate";
  byId("main").classList.add("old");
  for (const button of document.querySelectorAll("[data-operation]")) button.disabled = true;
}

function draw() {
  const { status, caller } = data, found = collectFindings(data), overview = overallState(status.overview, found);
  show("lost", false);
  show("main", true);
  show("account", true);
  byId("main").classList.remove("old");
  document.title = capitalize(overview.state) + " – Quorate";
  render("name", caller.name);
  render("role", caller.role);
  render("source", `Reported by ${status.answered_by}, ${status.from_leader ? "the leader" : "not the leader"}`);
  render("overview", headline(overview, status.inference));
  render("site", hostsCard(status.site));
  render("findings", findings(found, status.site));
  render("month", availabilityCard(data.availability));
  render("jobs", jobs(data.jobs, caller));
  render("clusters", inferenceCard(status.inference),
    collectClusters(data).map(it => clusterCard(it, caller)), supervisorCard(status, caller));
  drawEvents();
  reportSwitchover();
}

const drawEvents = () => render("events", eventTable(events, byId("search").value));

async function followEvents() {
  const mine = stream = new AbortController();
  try {
    const page = await supervisors.read("/v1/events?limit=" + EVENTS_MAX);
    mine.signal.throwIfAborted();
    events = page.events;
    drawEvents();
    await supervisors.follow(page.next, event => { events = events.concat(event).slice(-EVENTS_MAX); poll(); }, mine.signal);
  } catch { /* The next poll reports the failure, or opens a new stream. */ }
  if (stream === mine) stream = null;
}

function notice(text) {
  byId("notice").firstElementChild.textContent = text;
  show("notice", text);
}

function reportResult(operation, cluster, reply) {
  if (operation === OPERATIONS.switchover) switchover = { cluster: cluster.name, epoch: reply.epoch };
  const outcome = reply.committed ? "accepted" : "there was nothing to do";
  notice(`${operation.confirm ?? operation.label}: ${outcome}${reply.job ? `, see job ${reply.job.id}` : ""}.`);
  poll();
}

/** The API answers when a switchover has begun. Its epoch records how it ended. */
function reportSwitchover() {
  const epoch = data.epochs.get(switchover?.cluster)?.find(it => it.epoch >= switchover.epoch && it.opened_after_ms !== null);
  if (!epoch) return;
  switchover = null;
  notice(epoch.primary === epoch.deposed ? `The switchover was aborted: ${epoch.primary} serves again, in epoch ${epoch.epoch}.`
    : `${epoch.primary} is primary now, ${span(epoch.opened_after_ms)} after the decision.`);
}

byId("main").addEventListener("click", ({ target }) => {
  const { operation, cluster, job } = target.dataset;
  if (target.closest("nav a")) byId("servers").open = true;
  if (operation) dialog.open(OPERATIONS[operation], cluster ? collectClusters(data).find(it => it.name === cluster) : data.status.overview, job);
});
byId("search").addEventListener("input", drawEvents);
byId("notice").querySelector("button").addEventListener("click", () => notice(""));
byId("logout").addEventListener("click", () => showLogin());
byId("login").addEventListener("submit", event => { event.preventDefault(); logIn(byId("token").value.trim()); });

const stored = sessionStorage.getItem("token");
if (stored) logIn(stored); else showLogin();
setInterval(poll, POLL_INTERVAL_MS);
