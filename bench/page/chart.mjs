// Renders charts as SVG, without a browser.
import { parse, View } from 'vega'
import { compile } from 'vega-lite'

// These colours are readable on both light and dark backgrounds.
const COLOURS = { ours: '#2f81f7', baseline: '#8b949e', peer: '#d29922' }
const LEGEND_LABELS = { ours: 'Holdfast', baseline: 'baseline', peer: 'peers' }
const TEXT_COLOUR = '#7d8590'
const FONT = 'system-ui, sans-serif'

/** Gives the text full contrast in either theme, on a background of its own. */
const THEME_STYLE =
  '<style>svg { background: #fff } text { fill: #1f2328 } ' +
  '@media (prefers-color-scheme: dark) { svg { background: #161b22 } text { fill: #e6edf3 } }</style>'

const config = {
  background: 'transparent',
  font: FONT,
  view: { stroke: null },
  axis: {
    labelColor: TEXT_COLOUR,
    titleColor: TEXT_COLOUR,
    gridColor: TEXT_COLOUR,
    gridOpacity: 0.25,
    domain: false,
    labelLimit: 400,
  },
  legend: { labelColor: TEXT_COLOUR, title: null, orient: 'top' },
  title: { color: TEXT_COLOUR, subtitleColor: TEXT_COLOUR, anchor: 'start', fontSize: 15 },
}

/** Returns the Vega-Lite specification of a bar chart, with the best result first. */
function buildBarChartSpec({ value, logarithmic, lowerIsBetter, points }) {
  const scale = logarithmic ? { type: 'log' } : {}
  const kinds = Object.keys(LEGEND_LABELS).filter((kind) => points.some((point) => point.kind === kind))
  const sortedPoints = points.toSorted((a, b) => (lowerIsBetter ? a.value - b.value : b.value - a.value))
  const y = { field: 'name', type: 'nominal', title: null, sort: sortedPoints.map(({ name }) => name) }
  const colour = {
    field: 'group',
    type: 'nominal',
    scale: { domain: kinds.map((kind) => LEGEND_LABELS[kind]), range: kinds.map((kind) => COLOURS[kind]) },
  }
  const x = { field: 'value', type: 'quantitative', title: value, scale }
  const data = {
    values: points.map((point) => ({
      ...point,
      group: LEGEND_LABELS[point.kind],
      label: formatValue(point.value),
    })),
  }
  const text = {
    mark: { type: 'text', align: 'left', dx: 4, color: TEXT_COLOUR },
    encoding: { y, x, text: { field: 'label' } },
  }
  // A logarithmic scale has no zero for bars to begin at.
  const mark = logarithmic ? { type: 'point', filled: true, size: 90, opacity: 1 } : { type: 'bar' }
  return {
    data,
    width: 420,
    height: { step: 20 },
    layer: [{ mark, encoding: { y, x, color: colour } }, text],
  }
}

function formatValue(value) {
  const decimals = value >= 100 ? 0 : value >= 10 ? 1 : 2
  return value.toLocaleString('en', { maximumFractionDigits: decimals })
}

/** @returns {Promise<string>} */
export async function draw(chart) {
  const spec = {
    ...buildBarChartSpec(chart),
    title: chart.title,
    config,
  }
  const { spec: vegaSpec } = compile(spec)
  const svg = await new View(parse(vegaSpec), { renderer: 'none' }).toSVG()
  return svg.replace(/<svg[^>]*>/, `$&${THEME_STYLE}`)
}
