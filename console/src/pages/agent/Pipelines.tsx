import { Graph, layout } from '@dagrejs/dagre'
import { curveBumpX, line } from 'd3-shape'
import { useMemo } from 'react'
import { Link } from 'react-router'
import type { AgentDetail, Health } from '../../gen/muster/v1/agents_pb'
import type { AgentUsageDetail, ComponentUsage } from '../../gen/muster/v1/usage_pb'
import { inEffect } from '../../model/effective'
import { healthLeaves, pipelineGraph, type PipelineGraph } from '../../model/pipeline'
import type { Status } from '../../model/status'
import { componentFlow, noUsageLabel } from '../../model/usage'
import { paths } from '../../paths'
import { Dot } from '../../ui/Badge'
import { DataTable } from '../../ui/DataTable'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

/** The layout runs on the main thread, and an agent can report a config of any size. */
const NODES_MAX = 200
const EDGES_MAX = 600
const NAME_MAX = 28
const NODE_HEIGHT = 44
/** The room for a line of rates. It is fixed, so that the layout does not move as they change. */
const RATES = { height: 16, width: 150 }
const CHARACTER_WIDTH = 7.3

function componentStatus(health: Health | undefined): Status {
  if (!health) return { label: 'not reported', tone: 'muted' }
  return health.healthy ? { label: 'healthy', tone: 'ok' } : { label: 'unhealthy', tone: 'bad' }
}

function arrange({ nodes, edges }: PipelineGraph, withRates: boolean) {
  const graph = new Graph()
  graph.setGraph({ rankdir: 'LR', nodesep: 14, ranksep: 34 })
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

  const curve = line().curve(curveBumpX)
  const placed = [...boxes.values()]
  return {
    boxes: placed,
    width: Math.max(...placed.map(({ x, width }) => x + width / 2)),
    height: Math.max(...placed.map(({ y, height }) => y + height / 2)),
    curves: routes.map(({ from, to, points }) => {
      const [a, b] = [boxes.get(from), boxes.get(to)]
      // An edge that skips a column passes through the gap that the layout left for it.
      const gaps = points.slice(2, -2).map(({ x, y }): [number, number] => [x, y])
      return (a && b && curve([[a.x + a.width / 2, a.y], ...gaps, [b.x - b.width / 2, b.y]])) ?? ''
    }),
  }
}

export function Pipelines({ detail, usage }: { detail: AgentDetail; usage?: AgentUsageDetail }) {
  const { effective, delivered, health } = detail
  const summary = usage?.usage
  const files = useMemo(() => (effective.length > 0 ? inEffect(effective) : delivered), [effective, delivered])
  const graph = useMemo(
    () =>
      pipelineGraph(
        files.map(({ body }) => body),
        health,
      ),
    [files, health],
  )
  const unhealthy = healthLeaves(health)
    .filter((leaf) => !leaf.health.healthy)
    .slice(0, NODES_MAX)
  return (
    <Card
      title="Pipelines"
      aside={
        files.length > 0 && (
          <>
            From the {effective.length > 0 ? 'effective' : 'delivered'} config
            {summary && (
              <Link to={paths.agentUsage(summary.uid)}>
                {summary.current ? 'Rates in items per second' : `No rates: ${noUsageLabel(summary.reason)}`}
              </Link>
            )}
          </>
        )
      }
      flush
    >
      {graph.nodes.length === 0 ? (
        <Empty title="No pipelines">The agent has not reported a config with pipelines.</Empty>
      ) : graph.nodes.length > NODES_MAX || graph.edges.length > EDGES_MAX ? (
        <Empty title="Too many components to draw">Read the config on the Config tab.</Empty>
      ) : (
        <Diagram graph={graph} components={summary?.current ? usage?.components : undefined} />
      )}
      {unhealthy.length > 0 && (
        <DataTable
          stack
          label="Unhealthy components"
          rows={unhealthy}
          rowId={(_, index) => String(index)}
          columns={[
            {
              header: 'Unhealthy component',
              layout: 'wrap',
              cell: ({ path }) => <Dot tone="bad" label={path.join(' › ')} />,
            },
            { header: 'Status', cell: (leaf) => leaf.health.status },
            { header: 'Error', layout: 'wrap', cell: (leaf) => <code>{leaf.health.lastError}</code> },
          ]}
        />
      )}
    </Card>
  )
}

function Diagram({ graph, components = [] }: { graph: PipelineGraph; components?: ComponentUsage[] }) {
  const withRates = components.length > 0
  const { boxes, curves, width, height } = useMemo(() => arrange(graph, withRates), [graph, withRates])
  return (
    <div className="pipelines" tabIndex={0} role="group" aria-label="Pipeline graph">
      <svg viewBox={`-2 -2 ${width + 4} ${height + 4}`} style={{ maxWidth: width + 4, minWidth: width * 0.8 }}>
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
                {[`${box.kind} ${box.name}`, label, flow?.detail, box.health?.lastError].filter(Boolean).join(': ')}
              </title>
              <rect width={box.width} height={box.height} rx={box.kind === 'pipeline' ? NODE_HEIGHT / 2 : 7} />
              <circle cx={16} cy={NODE_HEIGHT / 2} r={4} />
              <text x={28} y={18} className="kind">
                {box.kind}
              </text>
              <text x={28} y={33} className="mono">
                {box.text}
              </text>
              {box.height > NODE_HEIGHT && (
                <text x={28} y={49} className="rates" data-tone={flow?.tone ?? 'muted'}>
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
