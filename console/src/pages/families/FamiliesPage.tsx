import { useNavigate } from 'react-router'
import { useDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { AgentCount, FamilyLink, RevisionLink, RolloutLink } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import { FamilyOrder, type Family } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { claimTone } from '../../model/claims'
import { plural } from '../../model/format'
import { sentLabel } from '../../model/throughput'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge, Dot } from '../../ui/Badge'
import { LinkButton } from '../../ui/Button'
import { DataTable, type Column } from '../../ui/DataTable'
import { FilterField, Select, TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'

/** By a column's sort key. `descends` tells whether the server's own order has the largest first. */
const ORDERS = new Map([
  ['health', { order: FamilyOrder.HEALTH, descends: true }],
  ['sent', { order: FamilyOrder.THROUGHPUT, descends: true }],
  ['agents', { order: FamilyOrder.AGENTS, descends: true }],
  ['name', { order: FamilyOrder.UNSPECIFIED, descends: false }],
])

function orderOf(sort: string) {
  const { order = FamilyOrder.UNSPECIFIED, descends = false } = ORDERS.get(sort.replace(/^-/, '')) ?? {}
  return { order, reverse: sort.startsWith('-') !== descends }
}

const COLUMNS: Column<Family>[] = [
  {
    header: 'Family',
    sortKey: 'name',
    cell: ({ name, source, outdated, lacksDefaults }) => (
      <>
        <FamilyLink name={name} /> {source && <Badge tone="muted" label="Git" />}{' '}
        {outdated && <Badge tone="warn" label="needs repair" />}{' '}
        {lacksDefaults && <Badge tone="warn" label="lacks defaults" />}
      </>
    ),
  },
  {
    header: 'Health',
    sortKey: 'health',
    largestFirst: true,
    cell: ({ health }) => health && <Dot tone={claimTone(health)} label={health.summary} />,
  },
  {
    header: 'Sent',
    sortKey: 'sent',
    largestFirst: true,
    layout: 'number',
    cell: ({ throughput }) => (throughput ? sentLabel(throughput) : <span className="muted">unknown</span>),
  },
  {
    header: 'Agents',
    sortKey: 'agents',
    largestFirst: true,
    layout: 'number',
    cell: ({ name, owned }) => <AgentCount value={owned} filter={{ family: name }} />,
  },
  { header: 'Team', cell: ({ owner }) => owner },
  { header: 'Revision', cell: (family) => <Revisions family={family} /> },
  { header: 'Open rollout', cell: ({ name, rollout }) => rollout && <RolloutLink id={rollout} family={name} /> },
]

function Revisions({ family: { name, stable, target } }: { family: Family }) {
  return (
    <>
      <RevisionLink family={name} number={stable} />
      {target > 0n && target !== stable && (
        <>
          {' → '}
          <RevisionLink family={name} number={target} />
        </>
      )}
    </>
  )
}

export default function FamiliesPage() {
  const navigate = useNavigate()
  const url = useUrlState()
  const [text, troubled, sort] = [url.get('text'), url.get('health') === 'trouble', url.get('sort') || '-health']
  const query = useApi(
    rpc.listFamilies,
    { text, troubled, ...orderOf(sort), pageSize: PAGE_SIZE, pageToken: url.get('page') },
    { keepPrevious: true },
  )

  return (
    <Page
      title="Families"
      description="A family is a set of collector configs that you review and roll out together."
      actions={
        <>
          <Action
            label="Import from agent"
            title="Import a running config"
            description="Opens the editor with the config that the agent runs. Nothing is stored until you save."
            permission={Permission.EDIT}
            run={async ({ value }) => {
              const { agent } = await call(rpc.getAgent, { uid: value('agent') })
              await navigate(paths.newFamily({ agent: agent?.uid, name: value('name') }))
              return undefined
            }}
          >
            <TextField label="Agent" name="agent" hint="A name or uid." required autoFocus />
            <TextField label="Family name" name="name" placeholder="imported" />
          </Action>
          <LinkButton to={paths.importFamily()} disabledReason={useDenial(Permission.EDIT)}>
            Import a file
          </LinkButton>
          <LinkButton variant="primary" to={paths.newFamily()} disabledReason={useDenial(Permission.EDIT)}>
            New family
          </LinkButton>
        </>
      }
    >
      <div className="filters" role="search">
        <FilterField label="Name or team" type="search" value={text} onApply={(value) => url.set({ text: value })} />
        <Select
          label="Health"
          options={[
            ['', 'Any'],
            ['trouble', 'Errors and warnings'],
          ]}
          value={troubled ? 'trouble' : ''}
          onChange={(event) => url.set({ health: event.target.value })}
        />
      </div>
      <Unreadable partitions={query.data?.families[0]?.unreadable} />
      <div className="card">
        <Loaded query={query}>
          {({ families, nextPageToken, total }) => (
            <>
              <DataTable
                stack
                label="Families"
                rows={families}
                columns={COLUMNS}
                rowId={({ name }) => name}
                sort={{ value: sort, onChange: (value) => url.set({ sort: value }) }}
                empty={
                  text || troubled ? (
                    <Empty title="No family matches" />
                  ) : (
                    <Empty title="No families yet">Create one, or import the config that an agent already runs.</Empty>
                  )
                }
              />
              <Pager next={nextPageToken}>{total > 0n && plural(total, 'family', 'families')}</Pager>
            </>
          )}
        </Loaded>
      </div>
    </Page>
  )
}
