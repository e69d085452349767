import { useFleetEditDenial, useReadsFleet } from '../api/caller'
import { call, rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { WAVE_COLUMNS } from '../components/waveColumns'
import type { Plan } from '../gen/muster/v1/families_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { count, duration } from '../model/format'
import { onStopLabel } from '../model/plan'
import { paths } from '../paths'
import { Action } from '../ui/Action'
import { Badge } from '../ui/Badge'
import { LinkButton } from '../ui/Button'
import { DataTable } from '../ui/DataTable'
import { TextField } from '../ui/fields'
import { Loaded } from '../ui/Loaded'
import { Empty } from '../ui/Notice'
import { Card, Page } from '../ui/Page'

export default function PlansPage() {
  const query = useApi(rpc.listPlans, {}, { poll: POLL.slow })
  return (
    <Page
      title="Plans"
      description="A plan divides a rollout into waves and sets the gate that each must pass."
      actions={
        <LinkButton variant="primary" to={paths.newPlan()} disabledReason={useFleetEditDenial()}>
          New plan
        </LinkButton>
      }
    >
      <Loaded query={query}>
        {({ plans }) =>
          plans
            .toSorted((a, b) => Number(a.builtIn) - Number(b.builtIn))
            .map((plan) => <PlanCard key={plan.name} plan={plan} />)
        }
      </Loaded>
      {useReadsFleet() && <Budget />}
    </Page>
  )
}

function PlanCard({ plan }: { plan: Plan }) {
  const { name, builtIn, source } = plan
  const denial = useFleetEditDenial()
  const waves = plan.waveSpecs.map((spec, index) => ({ spec, number: index + 1 }))
  return (
    <Card
      title={name}
      flush
      aside={
        <>
          {plan.urgent && <Badge tone="info" label="urgent" />}
          {plan.interleave && <Badge tone="muted" label="interleaved" />}
          {source && <Badge tone="muted" label={`Git: ${source}`} />}
          {builtIn ? (
            <Badge tone="muted" label="built in" />
          ) : (
            <>
              <LinkButton to={paths.editPlan(name)} disabledReason={denial}>
                Edit
              </LinkButton>
              <Action
                label="Delete"
                variant="danger"
                title={`Delete the plan ${name}`}
                description="Rollouts that have started keep their plan."
                permission={Permission.EDIT}
                wholeFleet
                disabledReason={source ? `The source ${source} owns this plan.` : undefined}
                run={async ({ value, idempotencyKey }) => {
                  await call(rpc.deletePlan, { name, reason: value('reason'), idempotencyKey })
                  return `Deleted the plan ${name}.`
                }}
              >
                <TextField label="Reason" name="reason" autoFocus />
              </Action>
            </>
          )}
        </>
      }
    >
      <DataTable
        stack
        label={`Waves of ${name}`}
        rows={waves}
        rowId={({ number }) => String(number)}
        columns={[{ header: 'Wave', cell: ({ number }) => number }, ...WAVE_COLUMNS]}
      />
      <p className="pager muted">
        {plan.implicitLastWave && 'A final wave takes the remaining agents. '}If a gate fails:{' '}
        {onStopLabel(plan.stopAction).toLowerCase()}.
        {plan.drainTimeoutMs > 0n && ` An offer waits up to ${duration(plan.drainTimeoutMs)} for a backlog to drain.`}
      </p>
    </Card>
  )
}

function Budget() {
  const query = useApi(rpc.getBudget, {})
  const { label, size, urgent } = query.data ?? {}
  return (
    <Card title="Budget" aside={label && `${size} of each ${label}; ${urgent} for urgent rollouts`} flush>
      <Loaded query={query}>
        {({ loads }) => (
          <DataTable
            label="Budget use"
            rows={loads}
            rowId={({ domain }) => `=${domain}`}
            empty={
              label ? (
                <Empty title="No agent is updating or unhealthy" />
              ) : (
                <Empty title="No budget">
                  A Budget manifest limits how many agents per zone can be updating or unhealthy, across all rollouts.
                </Empty>
              )
            }
            columns={[
              { header: 'Failure domain', cell: ({ domain }) => domain || '(not set)' },
              { header: 'Agents', layout: 'number', cell: ({ agents }) => count(agents) },
              { header: 'Allowed', layout: 'number', cell: ({ allowed }) => count(allowed) },
              { header: 'Updating', layout: 'number', cell: ({ inWork }) => count(inWork) },
              { header: 'Unhealthy', layout: 'number', cell: ({ unhealthy }) => count(unhealthy) },
              { header: 'Waiting', layout: 'number', cell: ({ waiting }) => count(waiting) },
            ]}
          />
        )}
      </Loaded>
    </Card>
  )
}
