// Opens a record below its row, and copies a record's line of JSON. Without this, a row links to the record's page.
"use strict";

const opened = new Map(); // the panel below each link that has one
let hasPaused = false; // the first open record has paused the list, so the last one to close resumes it

function element(tag, properties, ...children) {
  const e = Object.assign(document.createElement(tag), properties);
  e.append(...children);
  return e;
}

async function fetchOrFail(url) {
  const response = await fetch(url);
  if (response.ok) return response;
  const text = await response.text();
  const page = new DOMParser().parseFromString(text, "text/html");
  throw new Error(page.querySelector("#content, .login p")?.textContent.trim() ?? text);
}

// fill takes the key, the value and the headers from the record's page.
async function fill(panel, url) {
  const actions = element("p", { className: "actions" }, element("a", { className: "button", href: url }, "Open its page"));
  try {
    const page = new DOMParser().parseFromString(await (await fetchOrFail(url)).text(), "text/html");
    const fields = [...page.getElementById("fields").children];
    for (const field of fields) field.removeAttribute("id");
    actions.prepend(...page.querySelectorAll("[data-copy]"));
    panel.replaceChildren(actions, ...fields);
  } catch (error) {
    panel.replaceChildren(actions, element("p", { className: "banner bad", role: "alert" }, error.message));
  }
}

function openRecord(link) {
  if (!paused) {
    hasPaused = true;
    setPaused(true);
  }
  const panel = element("div", { className: "opened" }, element("p", { className: "muted" }, "Reading the record…"));
  const row = link.closest("tr");
  const added = row ? element("tr", {}, element("td", { className: "holder", colSpan: 4 }, panel)) : panel;
  (row ?? link).after(added);
  opened.set(link, added);
  link.ariaExpanded = "true";
  fill(panel, link.href);
}

function closeRecord(link) {
  opened.get(link).remove();
  opened.delete(link);
  link.ariaExpanded = "false";
}

document.addEventListener("resumed", () => {
  hasPaused = false;
  [...opened.keys()].forEach(closeRecord);
});

document.addEventListener("click", (event) => {
  const link = event.target.closest("[data-opens]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  if (!opened.has(link)) return openRecord(link);
  closeRecord(link);
  if (hasPaused && opened.size === 0) setPaused(false);
});

// copy takes a promise, because Safari lets only the click itself start a write. A page has no navigator.clipboard
// unless it comes over TLS or from loopback.
async function copy(line) {
  if (navigator.clipboard) {
    const blob = line.then((text) => new Blob([text], { type: "text/plain" }));
    return Promise.all([line, navigator.clipboard.write([new ClipboardItem({ "text/plain": blob })])]);
  }
  const text = await line;
  const write = (event) => {
    event.clipboardData.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", write);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", write);
  if (!isCopied) throw new Error("The browser has refused the clipboard.");
}

document.addEventListener("click", async ({ target }) => {
  const url = target.dataset?.copy;
  if (!url) return;
  target.parentNode.querySelector("[role=status]")?.remove();
  const status = element("span", { className: "muted small", role: "status" });
  target.parentNode.append(status);
  try {
    await copy(fetchOrFail(url).then((response) => response.text()));
    status.append("Copied.");
  } catch (error) {
    status.append(`Not copied. ${error.message} `, element("a", { href: url, download: "" }, "Download the line"));
  }
});
