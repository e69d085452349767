import { useNavigate } from 'react-router'
import { useDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { Chips } from '../../components/Chips'
import { AgentCount, FamilyLink, RevisionLink, RolloutLink } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import type { Family } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { percent } from '../../model/format'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { LinkButton } from '../../ui/Button'
import { DataTable, type Column } from '../../ui/DataTable'
import { TextField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Meter } from '../../ui/Meter'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'

const GROUPS_MAX = 200

const COLUMNS: Column<Family>[] = [
  {
    header: 'Family',
    cell: ({ name, source, outdated }) => (
      <>
        <FamilyLink name={name} /> {source && <Badge tone="muted" label="Git" />}{' '}
        {outdated && <Badge tone="warn" label="needs repair" />}
      </>
    ),
  },
  { header: 'Team', cell: ({ owner }) => owner },
  { header: 'Roles', cell: ({ roles }) => <Chips items={roles} /> },
  { header: 'Precedence', layout: 'number', cell: ({ precedence }) => String(precedence) },
  { header: 'Stable', cell: ({ name, stable }) => <RevisionLink family={name} number={stable} /> },
  { header: 'Target', cell: ({ name, target }) => <RevisionLink family={name} number={target} /> },
  { header: 'Latest', cell: ({ name, latest }) => <RevisionLink family={name} number={latest} /> },
  {
    header: 'Agents',
    layout: 'number',
    cell: ({ name, owned }) => <AgentCount value={owned} filter={{ family: name }} />,
  },
  {
    header: 'Converged',
    cell: (family) => <Converged family={family} />,
  },
  { header: 'Open rollout', cell: ({ name, rollout }) => rollout && <RolloutLink id={rollout} family={name} /> },
]

/** Pods that have gone stay in the inventory for a while, so the share is of the connected agents. */
function Converged({ family: { name, owned, converged, failed } }: { family: Family }) {
  const groups = useApi(rpc.groupAgents, { by: 'family', limit: GROUPS_MAX }, { poll: POLL.slow }).data?.groups
  const connected = groups?.find(({ value }) => value === name)?.connected ?? owned
  const total = connected > converged + failed ? connected : converged + failed
  return (
    <div className="row nowrap">
      <Meter
        total={total}
        segments={[
          { label: 'converged', tone: 'ok', value: converged },
          { label: 'failed', tone: 'bad', value: failed },
        ]}
      />
      <span className="muted progress-count">{total > 0n && percent(converged, total)}</span>
    </div>
  )
}

export default function FamiliesPage() {
  const navigate = useNavigate()
  const query = useApi(rpc.listFamilies, { pageSize: PAGE_SIZE, pageToken: useUrlState().get('page') })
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
      <Unreadable partitions={query.data?.families[0]?.unreadable} />
      <div className="card">
        <Loaded query={query}>
          {({ families, nextPageToken }) => (
            <>
              <DataTable
                stack
                label="Families"
                rows={families}
                columns={COLUMNS}
                rowId={({ name }) => name}
                empty={
                  <Empty title="No families yet">Create one, or import the config that an agent already runs.</Empty>
                }
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  )
}
