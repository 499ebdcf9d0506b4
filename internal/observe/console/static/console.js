// Refreshes a page every second while it is visible, and handles the keyboard. Pages work without it.
"use strict";

const interval = 1000;
const app = document.getElementById("app");
const offline = document.getElementById("offline");
let paused = false;
let updated = Date.now();

// morph changes a node into next in place, so that focus, input, scrolling and open rows stay.
function morph(node, next) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== next.nodeValue) node.nodeValue = next.nodeValue;
    return;
  }
  if (node.hasAttribute("data-keep")) return;
  for (const name of node.getAttributeNames()) {
    if (name !== "open" && !next.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  morphChildren(node, next);
}

// morphChildren matches children by id, or else by position. It never moves one.
function morphChildren(node, next) {
  const byID = new Map([...node.children].filter((e) => e.id).map((e) => [e.id, e]));
  let at = node.firstChild;
  const removeUpTo = (end) => {
    while (at !== end) {
      const stale = at;
      at = at.nextSibling;
      byID.delete(stale.id);
      stale.remove();
    }
  };
  for (const child of [...next.childNodes]) {
    const match = child.id ? byID.get(child.id) : at && !at.id && at;
    if (match && match.nodeName === child.nodeName) {
      removeUpTo(match);
      byID.delete(match.id);
      morph(match, child);
      at = match.nextSibling;
    } else {
      node.insertBefore(child, at);
      highlight(child);
    }
  }
  removeUpTo(null);
}

function highlight(node) {
  if (node.classList?.contains("fresh") && !matchMedia("(prefers-reduced-motion)").matches) {
    node.animate({ backgroundColor: ["#7c85f540", "transparent"] }, 1500);
  }
}

async function refresh() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(10 * interval) });
  if (response.status === 401) return location.reload();
  const next = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("app");
  if (!next) throw new Error(response.statusText);
  if (paused) return;
  morph(app, next);
  document.dispatchEvent(new Event("refreshed"));
}

async function poll() {
  const warn = () => {
    offline.textContent = `The console does not respond. This page is ${Math.round((Date.now() - updated) / 1000)} s old.`;
    offline.hidden = false;
  };
  if (!paused && !document.hidden) {
    const slow = setTimeout(warn, 4 * interval);
    await refresh().then(() => {
      updated = Date.now();
      offline.hidden = true;
    }, warn);
    clearTimeout(slow);
  }
  setTimeout(poll, interval);
}

// The second click of a double click would act on a node whose state the first has changed.
document.addEventListener("click", (event) => {
  if (event.detail > 1 && event.target.closest("form[method=post] button")) event.preventDefault();
});

const liveURL = location.href;

// setPaused does nothing on a page that is not live.
function setPaused(wanted) {
  const button = document.getElementById("pause");
  if (!button) return;
  paused = wanted;
  // Back and a reload return to the records that were paused.
  const pinned = document.querySelector("[data-pinned]")?.dataset.pinned;
  if (pinned) history.replaceState(null, "", paused ? pinned : liveURL);
  button.setAttribute("aria-pressed", paused);
  button.textContent = paused ? "Paused" : "Live";
  if (!paused) document.dispatchEvent(new Event("resumed"));
}

document.addEventListener("click", ({ target }) => {
  if (target.id === "pause") setPaused(!paused);
});

// A picker has no zone, and the server reads such a time as UTC. So it opens at the time that was typed, or else at the present in UTC.
document.addEventListener("click", (event) => {
  const picker = event.target;
  if (!picker.matches(".picker")) return;
  event.preventDefault();
  picker.value = picker.previousElementSibling.value.trim();
  picker.value ||= new Date().toISOString().slice(0, 19);
  picker.showPicker();
});
document.addEventListener("input", ({ target }) => {
  if (target.matches(".picker")) target.previousElementSibling.value = target.value.replace("T", " ");
});

let previousKey;
document.addEventListener("keydown", (event) => {
  if (event.target.matches("input") || event.ctrlKey || event.metaKey || event.altKey) return;
  const search = document.querySelector("main input[type=search]") ?? document.querySelector("input[type=search]");
  if (event.key === "/" && search) {
    event.preventDefault();
    search.focus();
  } else if (previousKey === "g") {
    document.querySelector(`nav [data-key="${CSS.escape(event.key)}"]`)?.click();
  }
  previousKey = event.key;
});

const current = document.querySelector("nav [aria-current]");
if (current) current.parentNode.scrollLeft = current.offsetLeft - innerWidth / 3;
if (app?.hasAttribute("data-live")) setTimeout(poll, interval);
