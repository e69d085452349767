import type { Tenant, TenantBalance, TenantDetail, TenantStep } from '../../gen/muster/v1/tenants_pb'
import { plural, printable } from '../../model/format'
import { stepStatus } from '../../model/tenant'
import { rate } from '../../model/usage'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { LongTable } from '../../ui/LongTable'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { RemoveStep } from './actions'

export function Steps({ tenant, detail: { steps, agents } }: { tenant: Tenant; detail: TenantDetail }) {
  const measured = agents > 0n
  const rateOf = (header: string, key: 'incoming' | 'outgoing' | 'failed'): Column<TenantStep> => ({
    header,
    layout: 'number',
    cell: (step) => (step.live && measured ? rate(step[key]) : '–'),
  })
  const errors: Column<TenantStep> = {
    header: 'Latest error',
    layout: 'wrap',
    cell: ({ error }) => error && <code>{printable(error)}</code>,
  }
  return (
    <Card title="Steps" flush>
      <LongTable
        label="Steps"
        rows={steps}
        rowId={({ name }) => name}
        empty={
          <Empty title="No steps">A step filters or changes the team's records, or sends them to a backend.</Empty>
        }
        columns={[
          { header: 'Step', cell: ({ name }) => name },
          { header: 'Status', cell: (step) => <Badge {...stepStatus(step, measured)} /> },
          { header: 'Recipe', cell: ({ recipe }) => recipe },
          { header: 'Settings', layout: 'wrap', cell: ({ answers }) => <Answers answers={answers} /> },
          rateOf('In', 'incoming'),
          rateOf('Out', 'outgoing'),
          rateOf('Lost', 'failed'),
          ...(steps.some(({ error }) => error) ? [errors] : []),
          {
            header: 'Actions',
            layout: 'actions',
            cell: ({ name }) => !tenant.source && <RemoveStep tenant={tenant} step={name} />,
          },
        ]}
      />
    </Card>
  )
}

/** They are sorted because a map has no order, and its lines would move with each poll. */
function Answers({ answers }: Pick<TenantStep, 'answers'>) {
  return Object.entries(answers)
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([key, answer]) => (
      <div key={key}>
        <span className="muted">{key}</span> <code>{printable(answer)}</code>
      </div>
    ))
}

const balanceOf = (header: string, key: 'received' | 'dropped' | 'kept' | 'failed'): Column<TenantBalance> => ({
  header,
  layout: 'number',
  cell: (balance) => rate(balance[key]),
})

const BALANCE_COLUMNS: Column<TenantBalance>[] = [
  { header: 'Signal', cell: ({ signal }) => signal },
  balanceOf('Received', 'received'),
  balanceOf('Filtered out', 'dropped'),
  balanceOf('Kept', 'kept'),
  balanceOf('Lost', 'failed'),
]

export function Balance({ detail: { balances, agents } }: { detail: TenantDetail }) {
  return (
    <Card title="Balance" aside={agents > 0n && `on ${plural(agents, 'agent')}`} flush>
      <LongTable
        label="Balance"
        rows={balances}
        rowId={({ signal }) => signal}
        columns={BALANCE_COLUMNS}
        empty={<Empty title="No records are measured">No collector reports records of this team now.</Empty>}
      />
    </Card>
  )
}
