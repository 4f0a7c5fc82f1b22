// The page that shows a site. It asks the device that serves it, and no other computer.
import { checkCertificate, ownKey, signedOrder } from "./chain.js";

const $ = id => document.getElementById(id);
let secret = localStorage.getItem("poise");
let site = null, past = null, blocks = [], key = null;

/// An element with its children. Texts stay texts: nothing here is ever read as HTML.
function make(tag, properties = {}, ...children) {
  const { data, ...rest } = properties;
  const element = Object.assign(document.createElement(tag), rest);
  Object.assign(element.dataset, data);
  element.append(...children.filter(child => child !== null && child !== undefined));
  return element;
}

const percent = value => value === null || value === undefined ? "–" : Math.round(value * 100) + " %";
const clock = time => new Date(time).toLocaleString([], { dateStyle: "short", timeStyle: "medium" });

async function ask(path, options = {}) {
  const response = await fetch(path, { ...options, headers: { Authorization: "Bearer " + secret } });
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({ detail: "status " + response.status }));
  throw Object.assign(new Error(problem.detail), { status: response.status });
}
const read = async path => (await ask(path)).json();

// --- Access ------------------------------------------------------------------------------------------------------------------------

/// The address has a link's secret, or the one that another device's page hands over.
async function enter() {
  const word = location.hash.slice(1);
  if (!word) return;
  history.replaceState(null, "", location.pathname);
  if (word.startsWith("s=")) {
    secret = word.slice(2);
  } else {
    key = await ownKey(true).catch(() => null);
    const response = await fetch("session", { method: "POST", body: JSON.stringify({ link: word, key: key?.name }) });
    const answer = await response.json();
    // Somebody who is let in already may open an old link again.
    if (!response.ok && !secret) throw new Error(answer.detail);
    if (response.ok) secret = answer.secret;
  }
  localStorage.setItem("poise", secret);
}

const rights = () => key && site?.rights[key.name] || [];

async function order(button, kind, details) {
  button.disabled = true;
  try {
    const signed = await signedOrder(kind, details, site.head.genesis, key.privateKey);
    await ask("orders", { method: "POST", body: JSON.stringify({ order: signed }) });
    button.textContent = "✓ ordered";
    update();
  } catch (error) {
    button.disabled = false;
    button.after(make("span", { className: "bad", role: "alert" }, " " + error.message));
  }
}

/// Gives an app the newest image that its registry has.
async function updateApp(button, app) {
  [button.disabled, button.textContent] = [true, "Looks for a newer image…"];
  try {
    const found = await read(`apps/${encodeURIComponent(app)}/newest-image`);
    if (found.isNew) await order(button, "update", { app, image: found.image });
    else button.textContent = "✓ has the newest image";
  } catch (error) { button.textContent = error.message; }
}

const act = (label, kind, details) => rights().includes(kind.replace("undrain", "drain")) && (!details.restarts || rights().includes("restart"))
  ? make("button", { type: "button", onclick: event => order(event.target, kind, details) }, label) : null;

// --- Charts ------------------------------------------------------------------------------------------------------------------------

const shape = (name, attributes) => {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  return element;
};

/// A chart of figures over the chosen time. Gaps are times without a value.
function chart(title, ...lines) {
  const known = lines.map(line => ({ ...line, values: past?.values[line.name] })).filter(line => line.values);
  if (!known.length) return null;
  // A young site fills the chart, too.
  const first = Math.min(...known.map(line => line.values.findIndex(value => value !== null)).filter(index => index >= 0), known[0].values.length - 12);
  for (const line of known) line.values = line.values.slice(first);
  // A quiet device should still show more than a line.
  const top = Math.max(...known.flatMap(line => line.values), known[0].top ?? 1);
  const svg = shape("svg", { viewBox: `0 0 ${known[0].values.length - 1} 100`, preserveAspectRatio: "none", role: "img", "aria-label": title });
  svg.append(shape("line", { x1: 0, x2: known[0].values.length - 1, y1: 100, y2: 100 }));
  for (const { values, kind } of known) {
    let path = "", open = false;
    values.forEach((value, index) => {
      if (value !== null) path += `${open ? "L" : "M"}${index} ${(100 - 100 * Math.min(value, top) / top).toFixed(1)}`;
      // A single value between gaps would be invisible.
      if (value !== null && !open) path += "h.5";
      open = value !== null;
    });
    svg.append(shape("path", { d: path, class: kind ?? "" }));
  }
  return svg;
}

// --- Devices and apps --------------------------------------------------------------------------------------------------------------

function meter(label, value) {
  const bar = make("progress", { max: 1, value: value ?? 0, className: value > .8 ? "busy" : "" });
  bar.setAttribute("aria-label", label);
  return make("div", { className: "meter" }, make("span", {}, label), bar, make("span", {}, percent(value)));
}

function appButton(app, device) {
  let state = app.cpuMillicores === undefined ? "" : (app.cpuMillicores / 10).toFixed(0) + " %", kind = "";
  if (app.phase === "moving") {
    state = device === app.node ? "moves to " + app.target : "comes from " + app.node;
    kind = "moving";
  } else if (app.phase !== "running") {
    state = app.phase;
    kind = app.phase === "failed" ? "bad" : "";
  }
  return make("li", {}, make("button", { type: "button", data: { id: `${app.name}@${device ?? ""}`, app: app.name }, onclick: () => showApp(app.name) },
    make("span", {}, app.name), make("span", { className: "soft " + kind }, state)));
}

function deviceState({ status, condition }) {
  if (status.absent) return "silent";
  if (status.leaving) return "leaves";
  if (status.drained) return "drained";
  if (!status.present) return "not ready";
  if (condition?.lacksVoltage) return "too little voltage";
  return condition?.temperature === undefined ? "" : Math.round(condition.temperature / 1000) + " °C" + (condition.isSlowed ? ", slowed down" : "");
}

function deviceCard(device) {
  const { status, condition } = device;
  const name = status.name;
  const apps = site.apps.filter(app => app.node === name || app.target === name);
  const port = location.port ? ":" + location.port : "";
  // Its own page goes on when this device is off.
  const title = name === site.here || !device.address ? name
    : make("a", { href: `https://${device.address}${port}/#s=${secret}`, target: "_blank", rel: "noopener", title: `${name}'s own page` }, name);
  return make("article", { className: "device" + (status.present ? "" : " absent") },
    make("div", { className: "row" }, make("h2", {}, title), make("span", { className: "soft" }, deviceState(device))),
    meter("Processor", status.present ? status.loadMillicores / status.capacityMillicores : null),
    meter("Memory", device.memory === undefined ? null : device.memory / 1e6),
    meter("Disk", condition?.diskUsed === undefined ? null : condition.diskUsed / 1e6),
    chart(`Processor and memory of ${name}`, { name: "memory/" + name, top: 250, kind: "memory" }, { name: "cpu/" + name }),
    make("ul", { className: "apps" }, ...(apps.length ? apps.map(app => appButton(app, name)) : [make("li", { className: "soft" }, "no apps")])),
    make("div", { className: "actions" }, status.drained ? act("Give it apps again", "undrain", { node: status.id }) : act("Move its apps away", "drain", { node: status.id }),
      status.restartable ? act(`Restart ${status.restartable.join(", ")} elsewhere`, "drain", { node: status.id, restarts: true }) : null));
}

/// Replaces what a list shows. The keyboard's focus stays, and apps that have moved are seen to move.
function show() {
  const buttons = () => [...document.querySelectorAll("#devices [data-app]")];
  const before = new Map(buttons().map(button => [button.dataset.id, button.getBoundingClientRect()]));
  const places = new Map(buttons().map(button => [button.dataset.app, button.dataset.id]));
  const focus = document.activeElement?.dataset?.id;
  document.title = site.site + " – Poise";
  $("site").textContent = site.site;
  const running = site.apps.filter(app => ["running", "moving"].includes(app.phase)).length;
  $("status").textContent = `${site.devices.filter(device => device.status.present).length} of ${site.devices.length} devices, ${running} of ${site.apps.length} apps run`;
  $("problems").hidden = !site.problems.length;
  $("problems").querySelector("ul").replaceChildren(...site.problems.map(problem =>
    make("li", {}, problem.text, make("div", { className: "soft" }, "What helps: " + problem.remedy))));
  $("devices").replaceChildren(...site.devices.toSorted((a, b) => a.status.name.localeCompare(b.status.name)).map(deviceCard));
  const nowhere = site.apps.filter(app => !app.node);
  $("nowhere").hidden = !nowhere.length;
  $("nowhere").querySelector("ul").replaceChildren(...nowhere.map(app => appButton(app, null)));
  if (focus) document.querySelector(`[data-id="${CSS.escape(focus)}"]`)?.focus();
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  for (const button of buttons()) {
    const from = before.get(places.get(button.dataset.app)), to = button.getBoundingClientRect();
    if (!from || before.has(button.dataset.id)) continue;
    button.animate([{ transform: `translate(${from.x - to.x}px, ${from.y - to.y}px)` }, { transform: "none" }], { duration: 1200, easing: "ease-in-out" });
  }
}

function showLists() {
  $("events").replaceChildren(...(past?.events ?? []).slice(0, 100).map(event =>
    make("li", {}, event.text, " ", make("time", { dateTime: new Date(event.time).toISOString() }, clock(event.time)))));
  if (!past?.events.length) $("events").replaceChildren(make("li", { className: "soft" }, "nothing yet"));
  $("blocks").replaceChildren(...blocks.toReversed().map(block => make("li", {}, make("button", { type: "button", data: { id: "block" + block.height }, onclick: () => showBlock(block) },
    make("span", {}, `${block.height}  ${summary(block)}`), make("time", {}, new Date(block.time).toLocaleTimeString())))));
}

const nameOf = id => site.head.members.find(member => member.id === id)?.name ?? id.slice(0, 8);
const summary = block => [
  ...block.moves.map(move => `${move.app} moves to ${nameOf(move.to)}`),
  ...Object.entries(block.assignments).map(([app, node]) => `${app} starts on ${nameOf(node)}`),
].join(", ") || (block.transactions.length ? `${block.transactions.length} message${block.transactions.length === 1 ? "" : "s"}` : "only reports");

// --- Details -----------------------------------------------------------------------------------------------------------------------

/// Brings what is open up to date.
let refresh = () => {};

function open(title, ...children) {
  refresh = () => {};
  $("details-title").textContent = title;
  $("details-body").replaceChildren(...children.filter(Boolean));
  if (!$("details").open) $("details").showModal();
}

/// Where the app runs, and what this browser may do with it.
function appState(name) {
  const app = site.apps.find(app => app.name === name);
  if (!app) return [make("p", {}, "It was removed.")];
  const notes = [
    app.memoryLoss && `It has lost its memory at ${clock(app.memoryLoss.time)}: ${app.memoryLoss.reason}`,
    app.liveMoveRefusal && `It can't move live: ${app.liveMoveRefusal}`,
    app.lateCopies && `It ${app.lateCopies}`];
  const restarts = Boolean(app.liveMoveRefusal);
  return [make("p", {}, `${app.phase}${app.node ? " on " + app.node : ""}${app.reason ? ": " + app.reason : ""}`),
    ...notes.filter(Boolean).map(note => make("p", { className: "bad" }, note)),
    make("div", { className: "actions" }, act("Restart", "restart", { app: name }),
      rights().includes("update") ? make("button", { type: "button", onclick: event => updateApp(event.target, name) }, "Update") : null,
      ...site.devices.filter(device => device.status.present && device.status.name !== app.node)
        .map(device => act((restarts ? "Restart on " : "Move to ") + device.status.name, "move", { app: name, node: device.status.id, restarts })))];
}

function showApp(name) {
  const app = site.apps.find(app => app.name === name);
  if (!app) return;
  const state = make("div", {}, ...appState(name));
  const why = make("div", { className: "soft" }, "Loading"), log = make("pre", { tabIndex: 0 }, "Loading");
  const ports = app.ports.map(port => `${port.published} → ${port.target}/${port.transport}`).join(", ");
  open(name,
    state, make("p", { className: "soft" }, [app.image, app.address, ports && "ports " + ports].filter(Boolean).join(" · ")),
    chart("Processor time of " + name, { name: "app/" + name }),
    make("h3", {}, "Why there, and why not elsewhere"), why,
    make("h3", {}, "What has happened"),
    make("ul", {}, ...(past?.events ?? []).filter(event => event.subject === name).slice(0, 10).map(event => make("li", {}, event.text, " ", make("time", {}, clock(event.time))))),
    make("h3", {}, "Last lines that it has written"), log);
  refresh = () => {
    const now = appState(name);
    // A button that was just pressed keeps its answer until something has changed.
    const text = elements => elements.map(element => element.textContent).join().replace("✓ ordered", "");
    if (text(now) !== state.dataset.before) state.replaceChildren(...now);
    state.dataset.before = text(now);
  };
  read(`apps/${encodeURIComponent(name)}/explanation`).then(found => {
    why.className = "";
    why.replaceChildren(make("p", {}, found.rule), make("table", {}, ...found.candidates.map(candidate =>
      make("tr", {}, make("th", { scope: "row" }, candidate.node), make("td", {}, candidate.holds ? "runs it" : candidate.refusal || "could run it")))));
  }, error => { why.textContent = error.message; });
  ask(`apps/${encodeURIComponent(name)}/logs`).then(response => response.text()).then(text => { log.textContent = text || "nothing yet"; },
    error => { log.textContent = error.message; });
}

async function showBlock(block) {
  const check = make("p", { role: "status" }, "Checking the signatures…");
  const rows = [["Plan and changes", summary(block)], ["Built by", nameOf(block.builder)], ["Agreed by", block.signers.map(nameOf).join(", ") + `, in round ${block.round}`],
    ["Messages", block.transactions.join("\n") || "none"], ["Reports of", block.reports.map(nameOf).join(", ")], ["ID", block.id], ["Size", block.bytes + " bytes"]];
  open("Block " + block.height, check, make("table", {}, ...rows.map(([name, value]) =>
    make("tr", {}, make("th", { scope: "row" }, name), make("td", {}, value)))));
  try {
    const [raw] = await read(`chain/blocks?from=${block.height}&limit=1&raw=true`);
    const found = await checkCertificate(raw.certificate, site.head.genesis, site.head.members);
    const isRight = found.right.length === found.count && found.block === block.id;
    check.className = isRight ? "" : "bad";
    check.textContent = isRight
      ? `✓ This browser has checked the signatures of ${found.right.join(", ")}.`
      : `Only ${found.right.length} of ${found.count} signatures are from members of today. That is right if a device has left since then.`;
  } catch (error) { check.textContent = "The signatures can't be checked here: " + error.message; }
}

// --- Updates -----------------------------------------------------------------------------------------------------------------------

async function updatePast() {
  past = await read("history?span=" + document.querySelector("[name=span]:checked").value);
  if (site) { show(); showLists(); }
}

async function update() {
  site = await read("site");
  const newest = blocks.at(-1)?.height ?? 0;
  if (site.head.height > newest) blocks = [...blocks, ...(await read("chain/blocks?limit=12")).filter(block => block.height > newest)].slice(-50);
  show();
  showLists();
  refresh();
}

/// Repeats for ever. A device that is off for a while is no reason to reload the page.
async function repeat(work, seconds) {
  for (;;) {
    if (!document.hidden) {
      try { await work(); } catch (error) {
        $("status").textContent = error.status === 401 ? "This browser may not see the site: " + error.message : "No answer: " + error.message;
      }
    }
    await new Promise(resolve => setTimeout(resolve, seconds * 1000));
  }
}

try {
  await enter();
  key ??= await ownKey(false).catch(() => null);
  $("spans").addEventListener("change", () => updatePast().catch(() => {}));
  repeat(updatePast, 10);
  repeat(update, 2);
} catch (error) { $("status").textContent = error.message; }
