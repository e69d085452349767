import { useMemo, useState } from 'react'
import { Link } from 'react-router'
import { COMPONENTS_MAX, PipelineDiagram, type Annotation } from '../../components/PipelineDiagram'
import type { AgentDetail } from '../../gen/muster/v1/agents_pb'
import type { AgentUsageDetail } from '../../gen/muster/v1/usage_pb'
import { inEffect } from '../../model/effective'
import { printable } from '../../model/format'
import { loggedBy } from '../../model/livePipeline'
import { healthLeaves, pipelinesOf, withoutCounting, type Component } from '../../model/pipeline'
import { componentFlow, noUsageLabel } from '../../model/usage'
import { paths } from '../../paths'
import { Dot } from '../../ui/Badge'
import { DataTable } from '../../ui/DataTable'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

export function Pipelines({ detail, usage }: { detail: AgentDetail; usage?: AgentUsageDetail }) {
  const { effective, delivered, health } = detail
  const summary = usage?.usage
  const files = useMemo(() => (effective.length > 0 ? inEffect(effective) : delivered), [effective, delivered])
  const all = useMemo(
    () =>
      pipelinesOf(
        files.map(({ body }) => body),
        health,
      ),
    [files, health],
  )
  const [showsCounting, setShowsCounting] = useState(false)
  const own = useMemo(() => withoutCounting(all), [all])
  const unhealthy = healthLeaves(health)
    .filter((leaf) => !leaf.health.healthy)
    .slice(0, COMPONENTS_MAX)

  function annotate(component: Component): Annotation {
    const flow = summary?.current && componentFlow(usage?.components ?? [], component)
    const flows = flow ? [flow] : []
    if (component.health?.healthy === false) {
      return { flows, tone: 'bad', badges: [{ tone: 'bad', label: 'unhealthy' }], error: component.health.lastError }
    }

    const logged = loggedBy(detail.collectorErrors, component)
    return logged ? { flows, tone: logged.badge.tone, badges: [logged.badge], error: logged.text } : { flows }
  }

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
      {all.length === 0 ? (
        <Empty title="No pipelines">The agent has not reported a config with pipelines.</Empty>
      ) : (
        <PipelineDiagram pipelines={showsCounting ? all : own} annotate={annotate} />
      )}
      {own.length < all.length && (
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
