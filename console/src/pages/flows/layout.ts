import { Graph, layout } from '@dagrejs/dagre'
import { curveBumpX, line } from 'd3-shape'
import { FlowNodeKind, type FlowMap, type FlowNode } from '../../gen/muster/v1/usage_pb'
import { flowsOf, marks, nodeId } from '../../model/flows'
import { printable } from '../../model/format'

export const LINE_HEIGHT = 15
const END = 'end'
const WIDTHS = { source: 136, other: 204 }
export const PADDING = 10
const CHARACTER_WIDTH = 7.2

/** At most two lines, broken after punctuation where both then fit. */
function wrap(name: string, max: number): string[] {
  if (name.length <= max) return [name]
  const natural = /^.*[./_ -]/.exec(name.slice(0, max))?.[0].length ?? 0
  const at = name.length - natural <= max ? natural : max
  const rest = name.slice(at)
  return [name.slice(0, at), rest.length > max ? `${rest.slice(0, max - 1)}…` : rest]
}

/** Its name, then a line for its agents, each signal and each mark. */
function box(node: FlowNode) {
  const width = node.kind === FlowNodeKind.SOURCE ? WIDTHS.source : WIDTHS.other
  const title = wrap(printable(node.name), Math.floor((width - 2 * PADDING) / CHARACTER_WIDTH))
  const lines = title.length + 1 + (node.traffic?.rates.length ?? 0) + marks(node.traffic).length
  return { node, title, x: 0, y: 0, width, height: LINE_HEIGHT * (lines + 1) }
}

/** Places the nodes that have an edge. The input is sorted by name, so that they stay put as their rates change. */
export function arrange(map: FlowMap) {
  const flows = flowsOf(map).map((flow) => ({
    flow,
    id: `${nodeId(flow.from)} ${nodeId(flow.to)}`,
    points: [] as { x: number; y: number }[],
  }))
  flows.sort((a, b) => a.id.localeCompare(b.id))
  const boxes = new Map(flows.flatMap(({ flow }) => [flow.from, flow.to]).map((node) => [nodeId(node), box(node)]))

  const hasGateways = flows.some(({ flow }) => flow.from.kind === flow.to.kind)
  const graph = new Graph()
  graph.setGraph({ rankdir: 'LR', nodesep: 10, edgesep: 8, ranksep: hasGateways ? 70 : 200 })
  // The layout writes each centre into `x` and `y`, and each route into `points`.
  boxes.forEach((it, id) => graph.setNode(id, it))
  flows.forEach((it) => graph.setEdge(nodeId(it.flow.from), nodeId(it.flow.to), it))
  // Heavy edges to a hidden node pull the destinations into one column.
  graph.setNode(END, { width: 0, height: 0 })
  boxes.forEach(
    ({ node }, id) => node.kind === FlowNodeKind.DESTINATION && graph.setEdge(id, END, { weight: flows.length }),
  )
  layout(graph)

  const placed = [...boxes.values()]
  const curves = flows.map(({ flow, id, points }) => {
    const [from, to] = [boxes.get(nodeId(flow.from)), boxes.get(nodeId(flow.to))]
    // Every second point is in a column that the edge skips. It stays level there, in the gap that was left for it.
    const skipped = points.slice(2, -2).filter((_, index) => index % 2 === 0)
    const gaps = skipped.flatMap(({ x, y }) =>
      [-1, 1].map((side): [number, number] => [x + (side * WIDTHS.other) / 2, y]),
    )
    const path =
      from && to && line().curve(curveBumpX)([[from.x + from.width / 2, from.y], ...gaps, [to.x - to.width / 2, to.y]])
    return { flow, id, path: path ?? '' }
  })
  const ys = [
    ...placed.flatMap(({ y, height }) => [y - height / 2, y + height / 2]),
    ...flows.flatMap(({ points }) => points.map(({ y }) => y)),
  ]
  const top = Math.min(...ys)
  return {
    boxes: placed,
    curves,
    top,
    height: Math.max(...ys) - top,
    width: Math.max(...placed.map(({ x, width }) => x + width / 2)),
  }
}
