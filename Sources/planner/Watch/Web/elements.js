// What the page is made of: elements that are changed in place, and charts.

/// An element with its attributes and children. Texts stay texts: nothing here is ever read as HTML.
export function make(tag, { onclick, ...attributes } = {}, ...children) {
  const isShape = ["svg", "g", "path", "line", "circle", "text"].includes(tag);
  const element = isShape ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) if (value || value === 0) element.setAttribute(name, value);
  element.onclick = onclick;
  element.append(...present(children));
  return element;
}

const present = children => children.flat(Infinity).filter(Boolean);

/// Gives an element these children, and changes only what differs. So focus, selected text and the place of a scroll bar stay.
export function fill(parent, ...children) {
  const wanted = present(children).map(child => typeof child === "string" ? new Text(child) : child);
  wanted.forEach((child, index) => {
    const old = parent.childNodes[index];
    if (!old) return parent.append(child);
    // A button that has the focus must not become that of another app.
    if (old.nodeName !== child.nodeName || old.dataset?.id !== child.dataset?.id) return old.replaceWith(child);
    if (old instanceof Text) return old.data === child.data || (old.data = child.data);
    for (const name of old.getAttributeNames()) if (!child.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of child.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    old.onclick = child.onclick;
    if (old instanceof TimeChart) old.show(child.figures); else fill(old, [...child.childNodes]);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

const MINUTE = 60_000, HOUR = 60 * MINUTE, DAY = 24 * HOUR;
const HOURS = { hour: "numeric", minute: "2-digit" }, DAYS = { month: "short", day: "numeric" };

/// A chart of some series of `GET /history`: each line has the series' `name`, a `label`, and a `kind` that chooses its color. `text` writes a value, and the scale reaches `least` at least.
export function chart(past, lines, text, least) {
  const known = lines.map(line => ({ ...line, values: past?.values[line.name] ?? [] })).filter(line => line.values.some(value => value !== null));
  if (!known.length) return null;
  const element = make("time-chart", { tabindex: 0, role: "img", "aria-label": "Chart: " + known.map(line => line.label).join(", ") });
  element.figures = { past, lines: known, text, least };
  return element;
}

class TimeChart extends HTMLElement {
  /// The time under the pointer.
  #pointed = null;
  #resizes = new ResizeObserver(() => this.#draw());

  connectedCallback() {
    this.#resizes.observe(this);
    this.onpointerdown = this.onpointermove = event => this.#point(this.timeAt(event.clientX - this.getBoundingClientRect().left));
    // The values stay after a finger has left, which has covered them.
    this.onpointerleave = event => { if (event.pointerType === "mouse") this.#point(null); };
    this.onblur = this.onpointercancel = () => this.#point(null);
    this.onkeydown = event => {
      const { end, step } = this.figures.past, way = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (way) this.#point((this.#pointed ?? end) + way * step);
    };
  }

  disconnectedCallback() { this.#resizes.disconnect(); }

  show(figures) {
    const isNew = figures.past !== this.figures.past || figures.lines[0].name !== this.figures.lines[0].name;
    this.figures = figures;
    if (isNew) this.#draw();
  }

  #point(time) {
    this.#pointed = time;
    this.#draw();
  }

  #draw() {
    const { past, lines, text, least } = this.figures, { end, step } = past, width = this.clientWidth, count = lines[0].values.length;
    if (!width) return;
    // A young site fills the chart, too. All charts begin at the same time.
    const first = past.first ??= Math.min(count - 12, ...Object.values(past.values).map(values => values.findIndex(value => value !== null)).filter(index => index >= 0));
    const start = end - (count - 1 - first) * step;
    const most = Math.max(least, ...lines.flatMap(line => line.values)), power = 10 ** Math.floor(Math.log10(most));
    const top = [1, 2, 4, 6, 8, 10].find(factor => factor * power >= most) * power;
    const [left, bottom] = [8 + 7 * text(top).length, 76];
    const x = time => left + (width - left) * (time - start) / (end - start), y = value => bottom - (bottom - 6) * value / top;
    this.timeAt = place => start + (end - start) * (place - left) / (width - left);
    const scale = [0, top / 2, top].map(value => [make("line", { x1: left, x2: width, y1: y(value), y2: y(value) }),
      make("text", { x: left - 6, y: y(value) + 4, "text-anchor": "end" }, value ? text(value) : "0")]);
    const axis = marks(start, end, (width - left) / 62).filter(({ time }) => x(time) < width - 14).map(({ time, label }) =>
      [make("line", { x1: x(time), x2: x(time), y1: bottom, y2: bottom + 4 }), make("text", { x: x(time), y: bottom + 17, "text-anchor": "middle" }, label)]);
    // A line has a gap where there is no value. A single value is a dot.
    const paths = lines.map(({ values, kind }) => make("path", { class: "line-" + kind, d: values.slice(first).map((value, index, shown) => {
      const place = `${x(start + index * step).toFixed(1)} ${y(value).toFixed(1)}`;
      return value === null ? "" : (shown[index - 1] ?? null) === null ? `M${place}h0` : "L" + place;
    }).join("") }));
    let cursor = null, box = null;
    if (this.#pointed !== null) {
      const time = this.#pointed = Math.min(end, Math.max(start, Math.round(this.#pointed / step) * step));
      const values = lines.map(line => line.values[count - 1 - (end - time) / step]);
      cursor = make("g", {}, make("line", { class: "cursor", x1: x(time), x2: x(time), y1: 0, y2: bottom }),
        values.map((value, line) => value !== null && make("circle", { class: "line-" + lines[line].kind, cx: x(time), cy: y(value), r: 3 })));
      const form = step < MINUTE ? { timeStyle: "medium" } : step < DAY ? { ...DAYS, ...HOURS } : { dateStyle: "medium", timeZone: "UTC" };
      box = make("div", { class: "values" }, new Date(time).toLocaleString([], form),
        values.map((value, line) => make("div", { class: "line-" + lines[line].kind }, `${lines[line].label}: ${value === null ? "no value" : text(value)}`)));
    }
    fill(this, make("svg", { height: bottom + 22 }, scale, axis, paths, cursor),
      make("div", { class: "legend" }, lines.map(({ label, kind }) => make("span", { class: "line-" + kind }, (kind === "memory" ? "╍ " : "━ ") + label))), box);
    if (!box) return;
    const shown = this.lastChild, place = x(this.#pointed);
    shown.style.left = Math.max(0, place > width / 2 ? place - 8 - shown.offsetWidth : Math.min(place + 8, width - shown.offsetWidth)) + "px";
  }
}

/// Round times of this browser's time zone for an axis, at most `room` of them.
function marks(start, end, room) {
  const distances = [1, 2, 5, 10, 15, 20, 30, 60, 120, 180, 360, 720].map(count => count * MINUTE).concat([1, 2, 4, 7, 14, 30, 60, 90, 180].map(count => count * DAY));
  const distance = distances.find(distance => (end - start) / distance <= room) ?? end - start, zone = new Date(end).getTimezoneOffset() * MINUTE, found = [];
  for (let time = Math.ceil((start - zone) / distance) * distance + zone; time <= end; time += distance) {
    found.push({ time, label: new Date(time).toLocaleString([], distance < DAY ? HOURS : DAYS) });
  }
  return found;
}

customElements.define("time-chart", TimeChart);
