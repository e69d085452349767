import { useFleetEditDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { RuleLink } from '../../components/links'
import type { Policy } from '../../gen/muster/v1/overlays_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { capitalize } from '../../model/format'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { LinkButton } from '../../ui/Button'
import type { Column } from '../../ui/DataTable'
import { TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

const requirements = ({ rules, destinations, refusesUnknown, tests }: Policy) => [
  ...rules.map(capitalize),
  ...(destinations.length > 0 ? [`Sends only to ${destinations.join(', ')}`] : []),
  ...(refusesUnknown ? ['Shows every destination in the config'] : []),
  ...tests.map((value) => `Never exports ${value}`),
]

const COLUMNS: Column<Policy>[] = [
  { header: 'Policy', cell: ({ name }) => <RuleLink rule={`policy/${name}`} /> },
  { header: 'Team', cell: ({ owner }) => owner },
  {
    header: 'Mode',
    cell: ({ enforced }) => <Badge tone={enforced ? 'info' : 'muted'} label={enforced ? 'enforce' : 'warn'} />,
  },
  {
    header: 'Requires',
    layout: 'wrap',
    cell: (policy) => (
      <span className="prewrap">
        <Message text={requirements(policy).join('\n')} />
      </span>
    ),
  },
  { header: 'Actions', layout: 'actions', cell: (policy) => <Actions policy={policy} /> },
]

export function Policies() {
  const query = useApi(rpc.listPolicies, {}, { poll: POLL.slow })
  return (
    <Card title="Policies" flush>
      <Loaded query={query}>
        {({ policies }) => (
          <LongTable
            label="Policies"
            rows={policies}
            rowId={({ name }) => name}
            columns={COLUMNS}
            empty={
              <Empty title="No policies yet">A policy sets rules and allowed destinations for every family.</Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  )
}

function Actions({ policy: { name, source } }: { policy: Policy }) {
  const url = useUrlState()
  return (
    <div className="row end nowrap">
      <LinkButton to={paths.editPolicy(name)} disabledReason={useFleetEditDenial()}>
        Edit
      </LinkButton>
      <Action
        label="Delete"
        variant="danger"
        title={`Delete the policy ${name}`}
        description="Its rules are no longer checked. No agent's config changes."
        permission={Permission.EDIT}
        wholeFleet
        disabledReason={source ? `The source ${source} owns this policy.` : undefined}
        run={async ({ value, idempotencyKey }) => {
          await call(rpc.deletePolicy, { name, reason: value('reason'), idempotencyKey })
          if (url.get('rule') === `policy/${name}`) url.set({ rule: '' })
          return `Deleted the policy ${name}.`
        }}
      >
        <TextField label="Reason" name="reason" required autoFocus />
      </Action>
    </div>
  )
}
