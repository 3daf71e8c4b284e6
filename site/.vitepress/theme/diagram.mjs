// Draws a `mermaid` code block in the site's current theme, as GitHub does.
import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useData } from 'vitepress'
import { h, onMounted, ref, watch } from 'vue'

/** @type {Promise<unknown> | undefined} */
let loading
let drawingCount = 0

/** Mermaid is large, so only a page with a diagram loads it. This build is a classic script, not a module. */
async function loadMermaid() {
  loading ??= new Promise((onload, onerror) => {
    document.head.append(
      Object.assign(document.createElement('script'), { src: mermaidUrl, onload, onerror }),
    )
  })
  await loading
  return window.mermaid
}

export const MermaidDiagram = {
  props: { source: String },
  setup(props) {
    const { isDark } = useData()
    const svg = ref('')
    async function draw() {
      const mermaid = await loadMermaid()
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'neutral' })
      svg.value = (await mermaid.render(`diagram-${++drawingCount}`, props.source)).svg
    }
    onMounted(draw)
    watch([isDark, () => props.source], draw)
    return () => h('div', { class: 'diagram', innerHTML: svg.value })
  },
}
