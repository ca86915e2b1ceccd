// The session of the registry's page: login, polling and the dialogs.

import { events, files, headline, models, poolCard, poolNames } from "./cards.js";
import { byId, dim, el, pageLink, render, rich, show } from "./dom.js";

const POLL_MS = 2000;
const TIMEOUT_MS = 20000;
const TOKEN_KEY = "quorate-registry-token";

const token = () => sessionStorage.getItem(TOKEN_KEY);
// `opened` describes the dialog.
let status = null, versions = [], opened = null;

async function request(path, body) {
  const response = await fetch(`v1/${path}`, {
    method: body ? "POST" : "GET",
    headers: { Authorization: `Bearer ${token()}` },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (response.ok) return response.json();
  if (response.status === 401) sessionStorage.removeItem(TOKEN_KEY);
  const error = await response.json().catch(() => ({}));
  throw new Error(error.message ? `${error.message}; ${error.hint}` : `HTTP ${response.status}`);
}

const deployment = ({ pool, model }) => status.deployments.find(it => it.pool === pool && it.model === model);
const manifest = ({ model, version }) => request(`models/${model}/versions/${version}`);
const plan = (...steps) => [el("b", {}, "Plan"), el("ul", {}, steps.flat().filter(Boolean).map(step => el("li", {}, step)))];
const partners = target => Object.keys(deployment(target)?.group ?? {});
// A rollback means something else once any of these has changed.
const revision = target => ["stable", "previous", "candidate"].map(field => deployment(target)?.[field]).join();

const DIALOGS = {
  files: { title: "Files of", preview: async target => files(await manifest(target)) },
  deploy: {
    title: "Deploy",
    body: ({ version }) => ({ action: "deploy", version: Number(version) }),
    preview: async target => plan(
      `load and check version ${target.version} on one pod at a time; a failed check rolls it back`,
      deployment(target)?.strategy === "recreate" && "drain each pod and unload the old version first",
      deployment(target)?.rejected.includes(Number(target.version)) && "warning: this version was rolled back before",
      partners(target).map(model => `warning: the current version was deployed together with ${model}, which will not change`),
      (await manifest(target)).files.every(it => it.path !== "samples.json") && "warning: this version has no samples"),
  },
  rollback: {
    title: "Roll back",
    body: () => ({ action: "rollback" }),
    preview: target => plan(`return to version ${deployment(target).previous}`, partners(target).map(model => `roll back ${model} with it`)),
  },
  promote: {
    title: "Promote the canary of",
    body: () => ({ action: "promote" }),
    preview: target => plan(`load and check version ${deployment(target).candidate} on the other pods, one at a time`),
  },
  cancel: {
    title: "Cancel the rollout of",
    body: () => ({ action: "rollback" }),
    preview: () => plan("stop the rollout, and return every pod to what it served before"),
  },
};

function showError(error) {
  render("error", error && rich(error.message));
  show("error", error);
}

async function preview(target) {
  // A second click after a lost reply reuses the id, and so changes nothing more.
  const mine = opened = { ...target, revision: revision(target), id: crypto.getRandomValues(new Uint32Array(4)).join("-") };
  showError(null);
  render("preview", dim("Loading…"));
  byId("confirm").disabled = true;
  try {
    const content = await DIALOGS[target.dialog].preview(target);
    if (mine !== opened) return;
    render("preview", content);
    byId("confirm").disabled = false;
  } catch (error) {
    if (mine === opened) showError(error);
  }
}

function openDialog(target) {
  byId("pool").replaceChildren(...poolNames(status).map(pool => new Option(pool)));
  render("dialog-title", `${DIALOGS[target.dialog].title} ${target.model} ${target.version ?? ""}`);
  show("pool-field", target.dialog === "deploy");
  show("confirm", DIALOGS[target.dialog].body);
  byId("dialog").showModal();
  preview({ pool: byId("pool").value || "default", ...target });
}

async function submit() {
  const target = opened;
  byId("confirm").disabled = true;
  try {
    status = await request("status");
    if (revision(target) !== target.revision) throw new Error("The deployment has changed meanwhile. Close this dialog and look again.");
    await request(`pools/${target.pool}/models/${target.model}`, { ...DIALOGS[target.dialog].body(target), request_id: target.id });
    byId("dialog").close();
  } catch (error) {
    showError(error);
  }
  byId("confirm").disabled = false;
  await refresh();
}

function draw() {
  render("status-link", pageLink(status.status_url, "Status page"));
  render("overview", headline(status));
  render("pools", poolNames(status).map(pool => poolCard(pool, status)));
  render("models", models(versions, status.deployments, byId("search").value));
  render("events", events(status.events));
}

async function refresh() {
  let problem = "";
  if (token()) {
    try {
      [status, versions] = await Promise.all([request("status"), request("versions")]);
      draw();
    } catch (error) {
      problem = `The registry does not answer; Triton serves without it. Retrying. (${error.message})`;
    }
    show("refused", !token());
  }
  render("lost", problem);
  show("lost", token() && problem);
  byId("main").classList.toggle("old", problem !== "");
  show("login", !token());
  for (const id of ["main", "account"]) show(id, token() && status);
}

async function poll() {
  await refresh();
  setTimeout(poll, POLL_MS);
}

byId("main").addEventListener("click", ({ target }) => target.dataset.dialog && openDialog({ ...target.dataset }));
byId("pool").addEventListener("change", () => preview({ ...opened, pool: byId("pool").value }));
byId("confirm").addEventListener("click", submit);
byId("search").addEventListener("input", draw);
byId("login").addEventListener("submit", event => {
  event.preventDefault();
  sessionStorage.setItem(TOKEN_KEY, byId("token").value.trim());
  event.target.reset();
  refresh();
});
byId("logout").addEventListener("click", () => {
  sessionStorage.removeItem(TOKEN_KEY);
  location.reload();
});
poll();
