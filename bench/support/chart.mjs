// Renders charts as SVG, without a browser.
import { parse, View } from 'vega'
import { compile } from 'vega-lite'

// These colours are readable on both light and dark backgrounds.
const COLOURS = { ours: '#2f81f7', floor: '#8b949e', peer: '#d29922' }
const NAMES = { ours: 'Holdfast', floor: 'baseline', peer: 'peers' }
const INK = '#7d8590'
const FONT = 'system-ui, sans-serif'

const config = {
  background: 'transparent',
  font: FONT,
  view: { stroke: null },
  axis: {
    labelColor: INK,
    titleColor: INK,
    gridColor: INK,
    gridOpacity: 0.25,
    domain: false,
    labelLimit: 340,
  },
  legend: { labelColor: INK, title: null, orient: 'top' },
  title: { color: INK, subtitleColor: INK, anchor: 'start', fontSize: 15 },
}

/** Returns the Vega-Lite specification of a bar chart, with the best result first. */
function bars({ value, logarithmic, lowIsGood, points }) {
  const scale = logarithmic ? { type: 'log' } : {}
  const kinds = Object.keys(NAMES).filter((kind) => points.some((point) => point.kind === kind))
  const inOrder = points.toSorted((a, b) => (lowIsGood ? a.value - b.value : b.value - a.value))
  const y = { field: 'name', type: 'nominal', title: null, sort: inOrder.map(({ name }) => name) }
  const colour = {
    field: 'group',
    type: 'nominal',
    scale: { domain: kinds.map((kind) => NAMES[kind]), range: kinds.map((kind) => COLOURS[kind]) },
  }
  const x = { field: 'value', type: 'quantitative', title: value, scale }
  const data = {
    values: points.map((point) => ({ ...point, who: NAMES[point.kind], label: label(point.value) })),
  }
  const text = {
    mark: { type: 'text', align: 'left', dx: 4, color: INK },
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

/** Returns the Vega-Lite specification of a line chart, with one line per name. */
function lines({ value, across, logarithmic, points }) {
  const axis = (field, title) => ({
    field,
    type: 'quantitative',
    title,
    scale: logarithmic ? { type: 'log' } : {},
  })
  return {
    data: { values: points },
    width: 460,
    height: 260,
    mark: { type: 'line', point: true },
    encoding: { x: axis('x', across), y: axis('value', value), color: { field: 'name', type: 'nominal' } },
  }
}

function label(value) {
  const digits = value >= 100 ? 0 : value >= 10 ? 1 : 2
  return value.toLocaleString('en', { maximumFractionDigits: digits })
}

export async function draw(chart) {
  const spec = { ...(chart.across === undefined ? bars(chart) : lines(chart)), title: chart.title, config }
  const { spec: compiled } = compile(spec)
  return new View(parse(compiled), { renderer: 'none' }).toSVG()
}
