import { useMemo, useState } from 'react'
import { Link } from 'react-router'
import { NODES_MAX, PipelineDiagram } from '../../components/PipelineDiagram'
import type { AgentDetail } from '../../gen/muster/v1/agents_pb'
import type { AgentUsageDetail } from '../../gen/muster/v1/usage_pb'
import { inEffect } from '../../model/effective'
import { printable } from '../../model/format'
import { healthLeaves, pipelineGraph, withoutCounting } from '../../model/pipeline'
import { noUsageLabel } from '../../model/usage'
import { paths } from '../../paths'
import { Dot } from '../../ui/Badge'
import { DataTable } from '../../ui/DataTable'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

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
  const [showsCounting, setShowsCounting] = useState(false)
  const own = useMemo(() => withoutCounting(graph), [graph])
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
                {summary.current ? 'Rates in records per second' : `No rates: ${noUsageLabel(summary.reason)}`}
              </Link>
            )}
          </>
        )
      }
      flush
    >
      {graph.nodes.length === 0 ? (
        <Empty title="No pipelines">The agent has not reported a config with pipelines.</Empty>
      ) : (
        <PipelineDiagram
          graph={showsCounting ? graph : own}
          components={summary?.current ? usage?.components : undefined}
        />
      )}
      {own.nodes.length < graph.nodes.length && (
        <p className="pager muted">
          Muster's branch that counts sensitive data is {showsCounting ? 'shown' : 'hidden'}.
          <button type="button" className="link" onClick={() => setShowsCounting(!showsCounting)}>
            {showsCounting ? 'Hide it' : 'Show it'}
          </button>
        </p>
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
            { header: 'Error', layout: 'wrap', cell: (leaf) => <code>{printable(leaf.health.lastError)}</code> },
          ]}
        />
      )}
    </Card>
  )
}
