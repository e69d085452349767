import { Graph, layout } from '@dagrejs/dagre'
import { curveBumpX, curveBumpY, line } from 'd3-shape'
import { useMemo } from 'react'
import type { Health } from '../gen/muster/v1/agents_pb'
import type { ComponentUsage } from '../gen/muster/v1/usage_pb'
import { printable } from '../model/format'
import type { PipelineGraph } from '../model/pipeline'
import type { Status } from '../model/status'
import { componentFlow } from '../model/usage'
import { useWidth } from '../ui/hooks'
import { Empty } from '../ui/Notice'

/** The layout runs on the main thread, and an agent can report a config of any size. */
export const NODES_MAX = 200
const EDGES_MAX = 600
const NAME_MAX = 28
const NODE_HEIGHT = 44
/** The room for a line of rates. It is fixed, so that the layout does not move as they change. */
const RATES = { height: 16, width: 150 }
const CHARACTER_WIDTH = 7.3
/** Below this, the text is too small to read. */
const SCALE_MIN = 0.8
/** The editor's column is narrow, and the names can be read in the text beside it. */
const DRAFT_SCALE_MIN = 0.55
const PADDING = 28

function componentStatus(health: Health | undefined): Status {
  if (!health) return { label: 'not reported', tone: 'muted' }
  return health.healthy ? { label: 'healthy', tone: 'ok' } : { label: 'unhealthy', tone: 'bad' }
}

function arrange({ nodes, edges }: PipelineGraph, withRates: boolean, vertical: boolean) {
  const graph = new Graph()
  graph.setGraph({ rankdir: vertical ? 'TB' : 'LR', nodesep: 14, ranksep: vertical ? 18 : 34 })
  const boxes = new Map(
    nodes.map((node) => {
      const text = node.name.length > NAME_MAX ? `${node.name.slice(0, NAME_MAX - 1)}…` : node.name
      const rated = withRates && node.kind !== 'pipeline'
      const width = Math.max(rated ? RATES.width : 96, text.length * CHARACTER_WIDTH + 40)
      // The layout writes each centre into `x` and `y`.
      return [node.id, { ...node, text, x: 0, y: 0, width, height: NODE_HEIGHT + (rated ? RATES.height : 0) }]
    }),
  )
  boxes.forEach((box, id) => graph.setNode(id, box))
  const routes = edges.map(([from, to]) => ({ from, to, points: [] as { x: number; y: number }[] }))
  routes.forEach((route) => graph.setEdge(route.from, route.to, route))
  layout(graph)

  const curve = line().curve(vertical ? curveBumpY : curveBumpX)
  const port = (
    { x, y, width, height }: Record<'x' | 'y' | 'width' | 'height', number>,
    side: 1 | -1,
  ): [number, number] => (vertical ? [x, y + (side * height) / 2] : [x + (side * width) / 2, y])
  const placed = [...boxes.values()]
  return {
    boxes: placed,
    width: Math.max(...placed.map(({ x, width }) => x + width / 2)),
    height: Math.max(...placed.map(({ y, height }) => y + height / 2)),
    curves: routes.map(({ from, to, points }) => {
      const [a, b] = [boxes.get(from), boxes.get(to)]
      // An edge that skips a column passes through the gap that the layout left for it.
      const gaps = points.slice(2, -2).map(({ x, y }): [number, number] => [x, y])
      return (a && b && curve([port(a, 1), ...gaps, port(b, -1)])) ?? ''
    }),
  }
}

interface Props {
  graph: PipelineGraph
  components?: ComponentUsage[]
  /** For a config without an agent: drawn without health, and from top to bottom unless it is `wide`. */
  draft?: boolean
  wide?: boolean
}

export function PipelineDiagram(props: Props) {
  const { nodes, edges } = props.graph
  if (nodes.length > NODES_MAX || edges.length > EDGES_MAX) {
    return <Empty title="Too many components to draw">Read the config instead.</Empty>
  }
  return <Diagram {...props} />
}

function Diagram({ graph, components = [], draft = false, wide = false }: Props) {
  const withRates = components.length > 0
  const [measure, room] = useWidth()
  const { boxes, curves, width, height } = useMemo(() => {
    const preferred = arrange(graph, withRates, draft && !wide)
    if (draft || room === 0 || preferred.width * SCALE_MIN <= room - PADDING) return preferred
    // A long pipeline would hide its exporter beyond the edge.
    const upright = arrange(graph, withRates, true)
    return upright.width < preferred.width ? upright : preferred
  }, [graph, withRates, draft, wide, room])
  const textX = draft ? 20 : 28
  return (
    <div ref={measure} className="pipelines" tabIndex={0} role="group" aria-label="Pipeline graph">
      <svg
        viewBox={`-2 -2 ${width + 4} ${height + 4}`}
        style={{ maxWidth: width + 4, minWidth: width * (draft ? DRAFT_SCALE_MIN : SCALE_MIN) }}
      >
        {curves.map((path, index) => (
          <path key={index} d={path} />
        ))}
        {boxes.map((box) => {
          const { label, tone } = componentStatus(box.health)
          const flow = componentFlow(components, box)
          return (
            <g
              key={box.id}
              role="img"
              data-tone={tone}
              data-kind={box.kind}
              transform={`translate(${box.x - box.width / 2} ${box.y - box.height / 2})`}
            >
              <title>
                {[`${box.kind} ${box.name}`, !draft && label, flow?.detail, printable(box.health?.lastError ?? '')]
                  .filter(Boolean)
                  .join(': ')}
              </title>
              <rect width={box.width} height={box.height} rx={box.kind === 'pipeline' ? NODE_HEIGHT / 2 : 7} />
              {!draft && <circle cx={16} cy={NODE_HEIGHT / 2} r={4} />}
              <text x={textX} y={18} className="kind">
                {box.kind}
              </text>
              <text x={textX} y={33} className="mono">
                {box.text}
              </text>
              {box.height > NODE_HEIGHT && (
                <text x={textX} y={49} className="rates" data-tone={flow?.tone ?? 'muted'}>
                  {flow?.label ?? 'no counts'}
                </text>
              )}
            </g>
          )
        })}
      </svg>
    </div>
  )
}
