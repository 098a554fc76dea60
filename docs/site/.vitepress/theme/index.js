/** VitePress' default theme, with Mermaid's diagrams. */
import mermaidAddress from '@mermaid-js/tiny/dist/mermaid.tiny.js?url';
import { onContentUpdated, useData } from 'vitepress';
import DefaultTheme from 'vitepress/theme';
import { watch } from 'vue';
import './style.css';

/** A wider diagram scrolls, so that its labels stay legible. */
const DIAGRAM_SCALE_MIN = 0.6;

let mermaidLoading;
let diagramCount = 0;

export default {
  extends: DefaultTheme,
  setup() {
    const { isDark } = useData();
    onContentUpdated(() => drawDiagrams(isDark.value));
    watch(isDark, drawDiagrams);
  },
};

async function drawDiagrams(isDark) {
  const theme = isDark ? 'dark' : 'neutral';
  const diagrams = document.querySelectorAll(`.diagram:not([data-theme="${theme}"])`);
  if (diagrams.length === 0) return;
  const isNewPage = diagrams[0].dataset.theme === undefined;
  for (const diagram of diagrams) diagram.dataset.theme = theme;
  const mermaid = await loadMermaid();
  mermaid.initialize({ startOnLoad: false, theme });
  for (const diagram of diagrams) {
    // Mermaid never yields, so a page with many diagrams would freeze until the last is drawn.
    await new Promise((resolve) => setTimeout(resolve));
    if (!diagram.isConnected || diagram.dataset.theme !== theme) return;
    const source = decodeURIComponent(diagram.dataset.source);
    diagram.innerHTML = (await mermaid.render(`diagram-${diagramCount++}`, source)).svg;
    const svg = diagram.querySelector('svg');
    svg.style.minWidth = `${svg.viewBox.baseVal.width * DIAGRAM_SCALE_MIN}px`;
  }
  // The diagrams have moved the heading that the address names.
  if (isNewPage)
    document.getElementById(decodeURIComponent(location.hash.slice(1)))?.scrollIntoView();
}

/** Mermaid has 3 MB, so only pages with a diagram load it. */
function loadMermaid() {
  mermaidLoading ??= new Promise((resolve, reject) => {
    const script = document.createElement('script');
    script.src = mermaidAddress;
    script.onload = () => resolve(globalThis.mermaid);
    script.onerror = () => reject(new Error(`cannot load ${mermaidAddress}`));
    document.head.append(script);
  });
  return mermaidLoading;
}
