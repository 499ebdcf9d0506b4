// Shows the values and the marks of the interval under the pointer. The server draws the charts.
"use strict";

const pointer = Object.assign(document.createElement("div"), { id: "pointer", hidden: true });
const readout = Object.assign(document.createElement("div"), { id: "readout", hidden: true });
document.body.append(pointer, readout);
let pointed; // the pointer's last position in the window

function line(className, text) {
  return Object.assign(document.createElement("div"), { className, textContent: text });
}

function showReadout() {
  const plot = pointed && document.elementFromPoint(pointed.x, pointed.y)?.closest(".plot");
  pointer.hidden = readout.hidden = !plot;
  if (!plot) return;
  const box = plot.getBoundingClientRect();
  const keys = [...plot.parentNode.querySelectorAll("[data-values]")];
  const values = keys.map((key) => key.dataset.values.split("|"));
  const count = values[0].length;
  const at = Math.min(Math.max(Math.floor(((pointed.x - box.left) / box.width) * count), 0), count - 1);
  const { from, interval } = plot.closest("[data-from]").dataset;
  const clock = (i) => new Date(Number(from) + i * Number(interval)).toISOString().slice(11, 19);
  const reach = Math.floor((3 * count) / box.width); // in a whole hour, an interval is about one pixel wide
  const marks = [...plot.querySelectorAll(".mark")].filter((mark) => Math.abs(mark.dataset.interval - at) <= reach);
  readout.replaceChildren(
    line("muted", `${clock(at)} to ${clock(at + 1)}`),
    ...keys.map((key, i) => line(key.className, `${key.dataset.name}: ${values[i][at]}`)),
    ...marks.map((mark) => line(`key ${mark.classList[1]}`, mark.dataset.text)),
  );
  const x = box.left + ((at + 0.5) * box.width) / count;
  Object.assign(pointer.style, { left: `${x}px`, top: `${box.top}px`, height: `${box.height}px` });
  Object.assign(readout.style, { left: "0", top: `${box.top}px` });
  const width = readout.offsetWidth;
  readout.style.left = `${x + width + 24 < innerWidth ? x + 12 : Math.max(x - width - 12, 0)}px`;
}

for (const type of ["pointermove", "pointerdown"]) {
  document.addEventListener(type, ({ clientX, clientY }) => {
    pointed = { x: clientX, y: clientY };
    showReadout();
  });
}
for (const type of ["scroll", "refreshed"]) document.addEventListener(type, showReadout);
