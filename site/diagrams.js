// Draws the blocks of the language mermaid, as GitHub does. Only a page that has one loads the library.
const blocks = [...document.querySelectorAll("code.language-mermaid")];
if (blocks.length > 0) {
  const library = document.createElement("script");
  library.src = path_to_root + "mermaid.min.js";
  library.onload = () => {
    for (const block of blocks) {
      const diagram = document.createElement("div");
      diagram.className = "mermaid";
      diagram.textContent = block.textContent;
      block.parentElement.replaceWith(diagram);
    }
    const isDark = document.documentElement.matches(".coal, .navy, .ayu");
    mermaid.initialize({ startOnLoad: false, theme: isDark ? "dark" : "neutral" });
    mermaid.run();
  };
  document.head.append(library);
}
