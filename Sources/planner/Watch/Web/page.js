// The page that shows a site. It asks the device that serves it, and no other computer.
import { checkCertificate, ownKey, signedOrder } from "./chain.js";
import { chart, fill, make } from "./elements.js";

const $ = id => document.getElementById(id);
let secret = localStorage.getItem("poise"), key = null;
/// `GET /site`, `GET /history`, and the time and the app that the charts show.
let site = null, past = null, span = "hour", chartedApp = "";
/// `GET /transfers`.
let transfers = [];

const percent = value => Number.isFinite(value) ? Math.round(value * 100) + " %" : "–";
const bytes = count => count < 1e9 ? Math.round(count / 1e6) + " MB" : (count / 1e9).toFixed(1) + " GB";
const counted = (count, word) => `${count} ${word}${count === 1 ? "" : "s"}`;
const withoutColors = text => text.replace(/\x1b\[[0-9;]*[A-Za-z]/g, "");
const sentence = text => text.charAt(0).toUpperCase() + text.slice(1);

function duration(milliseconds) {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  return seconds < 120 ? seconds + " s" : seconds < 7200 ? Math.round(seconds / 60) + " min" : seconds < 172800 ? Math.round(seconds / 3600) + " h" : Math.round(seconds / 86400) + " days";
}

function clock(time) {
  const date = new Date(time), isToday = date.toDateString() === new Date().toDateString();
  return make("time", { datetime: date.toISOString() }, date.toLocaleString([], isToday ? { timeStyle: "medium" } : { dateStyle: "medium", timeStyle: "short" }));
}

async function ask(path, { seconds = 20, headers, ...options } = {}) {
  const response = await fetch(path, { ...options, headers: { ...headers, Authorization: "Bearer " + secret }, signal: AbortSignal.timeout?.(seconds * 1000) });
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({ detail: "status " + response.status }));
  throw Object.assign(new Error(problem.detail), { status: response.status });
}
const read = async (path, options) => (await ask(path, options)).json();

// --- Access and orders -------------------------------------------------------------------------------------------------------------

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

const rights = () => key && site.rights[key.name] || [];
/// What has become of the buttons that were pressed, by their IDs.
const answers = new Map();

/// A button, if this browser has the rights. `work` may return what to say instead of "ordered".
function action(label, subject, needs, work) {
  if (!needs.every(right => rights().includes(right))) return null;
  const id = `${label}/${subject}`, answer = answers.get(id);
  async function onclick() {
    answers.set(id, { text: label + "…" });
    show();
    try {
      answers.set(id, { text: "✓ " + (await work() ?? "ordered") });
      setTimeout(() => answers.delete(id), 4000);
    } catch (error) { answers.set(id, { error: error.message }); }
    show();
  }
  return [make("button", { type: "button", "data-id": id, disabled: Boolean(answer?.text), onclick }, answer?.text ?? label),
    answer?.error && make("span", { class: "bad", role: "alert" }, answer.error)];
}

export async function order(kind, details) {
  const { draft } = await read("orders/draft", { method: "POST", body: JSON.stringify({ kind, ...details }) });
  const signed = await signedOrder(draft, key.privateKey);
  await ask("orders", { method: "POST", body: JSON.stringify({ order: signed }), seconds: 120 });
}

/// Gives an app the newest image that its registry has. The device pulls it only for a key that may update.
async function updateApp(app) {
  const proof = await crypto.subtle.sign("Ed25519", key.privateKey, new TextEncoder().encode(`poise/newest-image/1 ${app} Bearer ${secret}`));
  const headers = { "Poise-Signature": Array.from(new Uint8Array(proof), byte => byte.toString(16).padStart(2, "0")).join("") };
  const found = await read(`apps/${encodeURIComponent(app)}/newest-image`, { headers, seconds: 1800 });
  return found.isNew ? order("update", { app, image: found.image }) : "has the newest image";
}

// --- Problems ----------------------------------------------------------------------------------------------------------------------

const problemsOf = (scope, name) => site.problems.filter(problem => problem[scope] === name);

/// A command reaches to the end of its clause.
const withCommands = text => text.split(/(sudo .*?)(?=[,.;:] |[()`]|\.?$)/).map((part, index) => index % 2 ? make("code", {}, part) : part);

function problemItem(problem, hasButton) {
  return make("li", { class: "row", "data-id": problem.id },
    make("div", {}, make("b", {}, problem.text), problem.since && make("span", { class: "soft" }, ` · for ${duration(site.head.time - problem.since)}`),
      make("div", {}, make("span", { class: "soft" }, "What helps: "), withCommands(problem.remedy))),
    hasButton && problem.app && make("button", { type: "button", onclick: () => showApp(problem.app) }, "Details"));
}

// --- Apps --------------------------------------------------------------------------------------------------------------------------

const deviceNamed = name => site.devices.find(device => device.status.name === name);
/// Ports of SSH, mail, DNS, file shares, databases, brokers and cameras: a browser can't open them.
const NO_PAGES = [21, 22, 25, 53, 110, 139, 143, 445, 465, 554, 587, 853, 993, 995, 1883, 3306, 5432, 5672, 6379, 8554, 8883, 11211, 22000, 27017];

/// Where a browser finds the app: at its label `poise.url`, or else at its published ports.
function links(app) {
  const link = (href, text) => make("a", { href, title: href, target: "_blank", rel: "noopener noreferrer", onclick: event => event.stopPropagation() }, text + " ↗");
  const own = deviceNamed(app.node)?.address, label = site.links[app.name];
  const host = app.publishing === "host" || !app.address && !app.networkOwner ? own : location.hostname;
  if (/^https?:\/\//.test(label)) return [link(label.replace("{device}", host ?? location.hostname), "Open")];
  const ports = host && app.node && !app.isStopped ? app.ports.filter(port => port.transport === "tcp" && !port.last && !port.address?.startsWith("127.") && !NO_PAGES.includes(port.target)).slice(0, 2) : [];
  return ports.map(port => link(`${port.target % 1000 === 443 ? "https" : "http"}://${port.address ?? host}:${port.published}/`, ports.length > 1 ? ":" + port.published : "Open"));
}

/// What would become of a piece of data if its device were lost. The higher the rank, the worse.
function safety(data, app) {
  if (data.isLost) return { rank: 4, kind: "bad", text: "lost with " + data.node };
  if (data.networkSource) return { rank: 0, kind: "good", text: "on " + data.networkSource };
  if (!data.copies.length || data.isTied) return { rank: 3, kind: "warn", text: `only on ${data.node}, no standby` };
  return copied(data.copies, app);
}

const copied = (copies, app) => ({ rank: app.lateCopies ? 2 : 1, kind: app.lateCopies ? "warn" : "good",
  text: copies[0].isCurrent ? `in sync on ${copies[0].node}` : `snapshot on ${[...new Set(copies.map(copy => copy.node))].join(" and ")}, ${duration(copies[0].age)} old` });
const dataOf = app => site.data.filter(data => data.apps.includes(app.name));
const colored = ({ kind, text }) => make("span", { class: kind }, text);

/// An app's data is as safe as its least safe piece.
function dataCell(app) {
  const worst = dataOf(app).map(data => safety(data, app)).sort((a, b) => b.rank - a.rank)[0];
  const copy = colored(worst ?? (app.copies.length ? copied(app.copies, app) : { kind: "soft", text: "no volumes" }));
  return worst && app.backup ? make("span", {}, copy, make("br"), backupAges(app)) : copy;
}

function backupAges(app) {
  const { saved, tried } = app.backup;
  const isLate = problemsOf("app", app.name).some(problem => /^(backup|trial)\//.test(problem.id));
  const text = saved == null ? "no backup yet" : `backup ${duration(saved)} old, ${tried == null ? "not tested yet" : `tested ${duration(tried)} ago`}`;
  return colored({ kind: isLate ? "bad" : saved == null ? "warn" : "good", text });
}

function stateCell(app) {
  const { state } = app;
  const kind = state === "running" ? "good" : problemsOf("app", app.name).length ? "bad" : ["stopped", "completed", "scheduled", "unknown"].includes(state) ? "soft" : "warn";
  return make("span", { class: "dot " + kind }, state);
}

/// Such as "move: 120 MB of 1.0 GB, 11.0 MB/s, 80 s left".
function transferLine({ kind, doneBytes: done, totalBytes: total, bytesPerSecond: rate }) {
  const amount = bytes(done) + (total > 0 ? " of " + bytes(Math.max(done, total)) : "");
  const left = rate > 0 && total > done ? `, ${duration((total - done) / rate * 1000)} left` : "";
  return make("div", { class: "soft transfer" }, `${kind}: ${amount}, ${(rate / 1e6).toFixed(1)} MB/s${left}`);
}

function appRow(app) {
  const isUp = ["running", "moving"].includes(app.phase);
  return make("tr", { "data-id": `${app.name}@${app.node ?? ""}`, "data-app": app.name, onclick: () => showApp(app.name) },
    make("td", {}, make("button", { type: "button", class: "name" }, app.name)),
    make("td", {}, stateCell(app), transfers.filter(transfer => transfer.app === app.name).map(transferLine)),
    make("td", { class: "device" }, app.node, app.target && " → " + app.target),
    make("td", { class: "number processor" }, isUp && app.cpuMillicores !== undefined && percent(app.cpuMillicores / 1000)),
    make("td", { class: "number" }, isUp && app.memoryBytes > 0 && bytes(app.memoryBytes)),
    make("td", { class: "data" }, dataCell(app)), make("td", { class: "open" }, links(app)));
}

function appTable() {
  if (!site.apps.length) return make("p", {}, withCommands("The cluster has no apps yet. In a folder with a Compose file, run sudo poise up"));
  const head = [["App"], ["State"], ["Device"], ["CPU", "number"], ["Memory", "number"], ["Data", "data"], ["Link", "open"]];
  const hasProblem = app => problemsOf("app", app.name).length > 0;
  return make("table", {}, make("thead", {}, make("tr", {}, head.map(([text, kind]) => make("th", { scope: "col", class: kind }, text)))),
    make("tbody", {}, [...site.apps].sort((a, b) => hasProblem(b) - hasProblem(a)).map(appRow)));
}

// --- Devices and events ------------------------------------------------------------------------------------------------------------

const meter = (label, value) => make("label", { class: "meter" }, make("span", {}, label),
  make("progress", { max: 1, value: Number.isFinite(value) ? value : 0 }), make("span", {}, percent(value)));

// The planner of a slow device may wait for its disk, and answer nobody.
const isHeard = status => !status.absent && (status.reachable || status.slow !== undefined);

function deviceState({ status, condition }) {
  if (!isHeard(status)) return "silent";
  const note = status.leaving ? "leaves" : status.drained ? "drained" : status.slow ? "slow" : !status.present && "not ready";
  const heat = condition?.temperature !== undefined && Math.round(condition.temperature / 1000) + " °C";
  return [note, counted(status.apps.length, "app"), heat, condition?.isSlowed && "slowed down"].filter(Boolean).join(" · ");
}

function deviceCard(device) {
  const { status, condition } = device, { name, id: node } = status, isThere = isHeard(status);
  // Its own page goes on when this device is off.
  const title = name === site.here || !device.address ? name
    : make("a", { href: `https://${device.address}${location.port && ":" + location.port}/#s=${secret}`, target: "_blank", rel: "noopener", title: `${name}'s own dashboard` }, name);
  return make("article", { class: "card" + (isThere ? "" : " absent"), "data-id": name },
    make("div", { class: "row" }, make("h3", {}, title), make("span", { class: problemsOf("device", name).length ? "dot bad" : "soft" }, deviceState(device))),
    meter("CPU", isThere ? device.processor / 1e6 : null), meter("Memory", isThere ? device.memory / 1e6 : null), meter("Disk", isThere ? condition?.diskUsed / 1e6 : null),
    chart(past, [{ name: "cpu/" + name, label: "CPU", kind: "processor" }, { name: "memory/" + name, label: "Memory", kind: "memory" }], value => percent(value / 1000), 200),
    make("div", { class: "actions" },
      status.drained ? action("Give it apps again", name, ["drain"], () => order("undrain", { node })) : action("Move its apps away", name, ["drain"], () => order("drain", { node })),
      isThere && make("button", { type: "button", onclick: () => showForecast(name) }, "If it fails"),
      status.restartable && action(`Restart ${status.restartable.join(", ")} elsewhere`, name, ["drain", "restart"], () => order("drain", { node, restarts: true }))));
}

const spans = () => make("div", { class: "spans", role: "group", "aria-label": "Time that the charts show" }, ["hour", "day", "month", "year"].map(name =>
  make("button", { type: "button", "aria-pressed": String(name === span), onclick: () => { span = name; updatePast().catch(() => {}); } }, sentence(name))));

const eventList = events => make("ul", {}, events.length ? events.map(event => make("li", { class: "row" }, make("span", {}, event.text), clock(event.time)))
  : make("li", { class: "soft" }, "nothing yet"));

function show() {
  if (!site) return;
  const { devices, apps } = site, problems = site.problems.filter(problem => !problem.isWarning), events = past?.events ?? [];
  document.title = (problems.length ? `(${problems.length}) ` : "") + site.site + " – Poise";
  document.querySelector("main").hidden = $("blocks").hidden = false;
  fill($("site"), site.site);
  const running = apps.filter(app => ["running", "moving"].includes(app.state)).length, there = devices.filter(({ status }) => isHeard(status)).length;
  const isAtRisk = site.problems.some(problem => problem.id === "unprotected/site");
  const [color, verdict] = problems.length ? ["bad", counted(problems.length, "problem")] : isAtRisk ? ["warn", "Data at risk"] : ["good", "No problems"];
  fill($("status"), make("b", { class: "dot " + color }, verdict),
    make("span", { class: "soft" }, ` · ${running} of ${counted(apps.length, "app")} up · ${there} of ${counted(devices.length, "device")}`));
  fill($("problems"), problems.length && make("ul", { class: "card" }, problems.map(problem => problemItem(problem, true))));
  fill($("advice"), site.problems.filter(problem => problem.isWarning).map(problem => problemItem(problem, true)));
  fill($("apps"), appTable());
  fill($("spans"), spans());
  fill($("devices"), [...devices].sort((a, b) => a.status.name.localeCompare(b.status.name)).map(deviceCard));
  fill($("events"), eventList(events.slice(0, 8)), events.length > 8 && make("div", { class: "actions" },
    make("button", { type: "button", onclick: () => open("Events", () => eventList(past.events)) }, `All ${events.length} events`)));
  fill($("rights"), `This is the dashboard of ${site.here}. `, withCommands(rights().length ? `This browser may ${rights().join(", ")}.`
    : "This browser may only look. For buttons, get a link with sudo poise web --act all."));
  if ($("details").open) fill($("details-body"), details());
}

// --- Details -----------------------------------------------------------------------------------------------------------------------

/// Makes what the dialog shows now.
let details = () => [];

function open(title, content) {
  details = content;
  $("details-title").textContent = title;
  $("details-body").replaceChildren();
  if (!$("details").open) $("details").showModal();
  show();
}

/// Something that a dialog waits for. The result gives what there is to show so far.
function later(work) {
  let content = () => make("p", { class: "soft" }, "Loading");
  work.then(found => { content = found; }, error => { content = () => make("p", { class: "bad" }, error.message); }).then(show);
  return () => content();
}

const table = rows => make("table", {}, rows.filter(row => row[1]).map(([name, value]) => make("tr", {}, make("th", { scope: "row" }, name), make("td", {}, value))));

function appActions({ name: app, node, phase, liveMoveRefusal }) {
  const restarts = Boolean(liveMoveRefusal);
  return make("div", { class: "actions" }, site.buttons[app].map(({ name, title, rights }) => action(title, app, rights, () => order(name, { app }))),
    action("Update", app, ["update"], () => updateApp(app)),
    site.devices.filter(({ status }) => phase === "running" && status.present && status.name !== node).map(({ status }) =>
      action((restarts ? "Restart on " : "Move to ") + status.name, app, restarts ? ["move", "restart"] : ["move"], () => order("move", { app, node: status.id, restarts }))));
}

function showApp(name) {
  const path = "apps/" + encodeURIComponent(name);
  chartedApp = name;
  updatePast().catch(() => {});
  const why = later(read(path + "/explanation").then(found => () => make("div", { id: "why" }, make("p", {}, found.rule),
    table(found.candidates.map(candidate => [candidate.node, candidate.holds ? "runs it" : candidate.refusal || "could run it"])))));
  const log = later(ask(path + "/logs").then(response => response.text()).then(text => () => make("pre", { tabindex: 0 }, withoutColors(text) || "nothing yet")));
  open(name, () => {
    const app = site.apps.find(app => app.name === name), problems = problemsOf("app", name);
    if (!app) return make("p", {}, "It was removed.");
    const output = [make("h3", {}, "Last log lines"), log()];
    return [make("div", { class: "row" }, make("p", {}, stateCell(app), app.node && " on " + app.node, app.reason && !problems.some(({ text }) => text.includes(app.reason)) && ": " + app.reason), make("span", { class: "open" }, links(app))),
      make("ul", {}, problems.map(problem => problemItem(problem, false))), appActions(app), problems.length && output,
      make("h3", {}, "Facts"),
      table([["Image", app.image], ["Address", app.address], ["Ports", app.ports.map(port => `${port.address ? port.address + ":" : ""}${port.published}${port.last ? "-" + port.last : " → " + port.target}/${port.transport}`).join(", ")],
        ...dataOf(app).map(data => ["Data", [data.name.name + ": ", colored(safety(data, app))]]), ["Moves with", app.group?.join(", ")], ["Can't move live", app.liveMoveRefusal],
        ["Lost its memory", app.memoryLoss && [app.memoryLoss.reason, " ", clock(app.memoryLoss.time)]]]),
      make("div", { class: "row" }, make("h3", {}, "Load"), spans()),
      make("div", { class: "pair" }, chart(past, [{ name: "app/" + name, label: "CPU, of one core", kind: "processor" }], value => percent(value / 1000), 100),
        chart(past, [{ name: "app-memory/" + name, label: "Memory", kind: "memory" }], value => bytes(value * 1e6), 10)),
      !problems.length && output, make("h3", {}, "Why there, and why not elsewhere"), why(),
      make("h3", {}, "Events"), eventList((past?.events ?? []).filter(event => event.subject === name).slice(0, 10))];
  });
}

function showForecast(name) {
  open(`If ${name} fails`, later(read("nodes/forecasts").then(all => () => {
    const { keepsQuorum = true, apps = [] } = all.find(({ device }) => device === name) ?? {};
    const kind = app => ["fails-over", "moves-aside"].includes(app.outcome) ? "good" : "bad";
    return [!keepsQuorum && make("p", { class: "bad" }, "The other devices would be too few to start or move apps."),
      apps.length ? table(apps.map(app => [app.name, colored({ kind: kind(app), text: app.text })]))
        : make("p", {}, "No app would be affected.")];
  })));
}

const nameOf = id => site.head.members.find(member => member.id === id)?.name ?? id.slice(0, 8);
const summary = block => [
  ...block.moves.map(move => `${move.app} moves to ${nameOf(move.to)}`),
  ...Object.entries(block.assignments).map(([app, node]) => `${app} starts on ${nameOf(node)}`),
].join(", ") || (block.transactions.length ? counted(block.transactions.length, "message") : "only reports");

function showBlocks() {
  open("Newest blocks", later(read("chain/blocks?limit=50").then(blocks => () => [
    make("p", { class: "soft" }, "Each block is something that the devices have agreed on. Open one, and this browser checks their signatures."),
    make("ul", {}, [...blocks].reverse().map(block => make("li", { class: "row" },
      make("button", { type: "button", class: "name", onclick: () => showBlock(block) }, `${block.height}: ${summary(block)}`), clock(block.time))))])));
}

async function signatures(block) {
  const [raw] = await read(`chain/blocks?from=${block.height}&limit=1&raw=true`);
  const found = await checkCertificate(raw.certificate, site.head.genesis, site.head.members)
    .catch(error => { throw new Error("This browser can't check the signatures: " + error.message); });
  return () => found.right.length === found.count && found.block === block.id
    ? make("p", { class: "good" }, `✓ This browser has checked the signatures of ${found.right.join(", ")}.`)
    : make("p", { class: "bad" }, `Only ${found.right.length} of ${found.count} signatures are from members of today. That is right if a device has left since then.`);
}

function showBlock(block) {
  const check = later(signatures(block));
  open("Block " + block.height, () => [check(),
    table([["Plan and changes", summary(block)], ["Built by", nameOf(block.builder)], ["Agreed by", block.signers.map(nameOf).join(", ") + `, in round ${block.round}`],
      ["Messages", block.transactions.join("\n") || "none"], ["Reports of", block.reports.map(nameOf).join(", ")], ["ID", block.id], ["Size", block.bytes + " bytes"]]),
    make("div", { class: "actions" }, make("button", { type: "button", onclick: showBlocks }, "Newest blocks"))]);
}

// --- Updates -----------------------------------------------------------------------------------------------------------------------

async function updatePast() {
  const path = () => `history?span=${span}&app=${encodeURIComponent(chartedApp)}`, asked = path(), found = await read(asked);
  if (asked === path()) past = found;
  show();
}

let answeredAt = null;

async function update() {
  try { site = await read("site"); } catch (error) { return showFailure(error); }
  answeredAt = Date.now();
  $("offline").hidden = true;
  show();
}

/// What the page still shows must not look like the present.
function showFailure(error) {
  if (error.status === 401) {
    site = null;
    document.querySelector("main").hidden = $("blocks").hidden = true;
    $("details").close();
  }
  const others = site?.devices.filter(device => device.address && device.status.name !== site.here) ?? [];
  fill($("status"));
  fill($("offline"), error.status === 401 ? "This browser may not see the cluster: " + error.message
    : site ? [`${site.here} doesn't answer. What you see is ${duration(Date.now() - answeredAt)} old. `, others.length && "Try the dashboard of",
      others.map(({ address, status }) => [" ", make("a", { href: `https://${address}${location.port && ":" + location.port}/#s=${secret}` }, status.name)])]
    : sentence(error.message));
  $("offline").hidden = false;
}

/// Repeats for ever. A device that is off for a while is no reason to reload the page. Slow answers, as in a large site, make the pause longer.
async function repeat(work, seconds) {
  for (;;) {
    const began = Date.now();
    if (!document.hidden) await work().catch(console.warn);
    await new Promise(resolve => setTimeout(resolve, Math.max(seconds * 1000, Math.min(4 * (Date.now() - began), 10_000))));
  }
}

$("blocks").onclick = showBlocks;
// A new link in a tab that shows the page already changes only the part after #.
addEventListener("hashchange", () => enter().catch(showFailure));
try {
  await enter();
  key ??= await ownKey(false).catch(() => null);
  repeat(updatePast, 10);
  repeat(update, 2);
  repeat(async () => { transfers = site ? await read("transfers").catch(() => []) : []; }, 2);
} catch (error) { showFailure(error); }
