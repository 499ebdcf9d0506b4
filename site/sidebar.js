// A click on a part of the sidebar opens that part, and closes the others.
document.querySelector("#mdbook-sidebar").addEventListener(
  "click",
  (event) => {
    const part = event.target.closest(".chapter > .chapter-item > .chapter-link-wrapper:has(> span)")?.parentElement;
    if (part) {
      event.stopPropagation(); // mdBook's own arrow would toggle it again
      const opens = !part.classList.contains("expanded");
      for (const other of part.parentElement.children) {
        other.classList.toggle("expanded", opens && other === part);
      }
    }
  },
  { capture: true },
);
