const REFRESH_MS = 10_000;
// A line is interrupted where so many of its usual steps have no point.
const GAP_STEPS = 5;
const COLORS = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555"];
const graphs = {};

// dygraphs interrupts a line at NaN.
function withGaps(points) {
  const steps = points.slice(1).map(([time], index) => time - points[index][0]);
  const usual = [...steps].sort((a, b) => a - b)[steps.length >> 1];
  return points.flatMap((point, index) => steps[index] > GAP_STEPS * usual ? [point, [point[0] + 1, NaN]] : [point]);
}

// One row for each moment, with a column for each line.
function table(lines) {
  const rows = new Map();
  lines.forEach(({points}, column) => {
    for (const [time, value] of points) {
      if (!rows.has(time)) rows.set(time, [new Date(time), ...lines.map(() => null)]);
      rows.get(time)[column + 1] = value;
    }
  });
  return [...rows.values()].sort((a, b) => a[0] - b[0]);
}

function draw(id, lines, options) {
  if (!lines.length) return;
  const rows = table(lines);
  const labels = ["time", ...lines.map(line => line.label)];
  const series = Object.fromEntries(lines.map(line => [line.label, line.style]));
  const axes = {x: {axisLabelWidth: 80, pixelsPerLabel: 90}};
  const all = {labels, series, axes, connectSeparatedPoints: true, gridLineColor: "#ddd", ...options};
  if (graphs[id]) graphs[id].updateOptions({file: rows, ...all});
  else graphs[id] = new Dygraph(id, rows, all);
}

function showRooms(lines) {
  document.getElementById("rooms").replaceChildren(...lines.map(({label, style}) => {
    const entry = Object.assign(document.createElement("span"), {textContent: `■ ${label}`});
    entry.style.color = style.color;
    return entry;
  }));
}

function show(readings, forecasts, load) {
  const rooms = [...new Set(readings.map(series => series.tags.room))];
  const color = room => COLORS[rooms.indexOf(room) % COLORS.length];
  const lines = readings.map(({tags, values}) => ({
    label: tags.simulated === "true" ? `${tags.room} (simulated)` : tags.room,
    points: withGaps(values),
    style: {color: color(tags.room), strokeWidth: 1.5},
  }));
  const dots = forecasts.map(({tags, values}) => ({
    label: `${tags.room} (forecast)`,
    points: values,
    style: {color: color(tags.room), strokeWidth: 0, drawPoints: true, pointSize: 3},
  }));
  showRooms(lines);
  draw("temperature", [...lines, ...dots], {});
  const area = load.map(({values}) => ({label: "cores", points: values, style: {color: COLORS[0], fillGraph: true}}));
  draw("load", area, {includeZero: true, dateWindow: graphs.temperature?.xAxisExtremes()});
  const count = readings.reduce((sum, series) => sum + series.values.length, 0);
  return `${count} readings in the last six hours`;
}

async function refresh() {
  const status = document.getElementById("status");
  try {
    const answer = await fetch("data", {cache: "no-store"});
    if (!answer.ok) throw new Error(`status ${answer.status}`);
    const {results} = await answer.json();
    if (results[0].error) throw new Error(results[0].error);
    status.textContent = show(...results.map(result => result.series ?? []));
  } catch (error) {
    status.textContent = `No new data (${error.message}). The page keeps trying.`;
  }
  setTimeout(refresh, REFRESH_MS);
}

refresh();
