import { onContentUpdated } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { MermaidDiagram } from './diagram.mjs'
import './style.css'

/** The sidebar can be longer than the screen, and VitePress does not scroll it to the current page. */
function revealCurrentPage() {
  const sidebar = document.querySelector('.VPSidebar')
  const link = sidebar?.querySelector('.is-active')
  if (!link) return
  const { top, bottom } = link.getBoundingClientRect()
  if (top < 0 || bottom > innerHeight) sidebar.scrollBy({ top: top - innerHeight / 2, behavior: 'instant' })
}

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => app.component('MermaidDiagram', MermaidDiagram),
  // The link becomes active only after the page is mounted.
  setup: () => onContentUpdated(() => requestAnimationFrame(revealCurrentPage)),
}
