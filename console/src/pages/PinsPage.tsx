import { useState } from 'react'
import { call, rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { AgentLink } from '../components/AgentLinks'
import { Backlogs } from '../components/Backlogs'
import { AgentCount, FamilyLink, RevisionLink } from '../components/links'
import { SelectorInput } from '../components/SelectorInput'
import type { Pin } from '../gen/muster/v1/governance_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { count, parseRevision, parseUtc } from '../model/format'
import { windowStatus } from '../model/status'
import { Action } from '../ui/Action'
import { Badge } from '../ui/Badge'
import { DataTable, type Column } from '../ui/DataTable'
import { Checkbox, Select, TextField } from '../ui/fields'
import { useDebounced, useUrlState } from '../ui/hooks'
import { Loaded } from '../ui/Loaded'
import { Empty } from '../ui/Notice'
import { Page } from '../ui/Page'
import { PAGE_SIZE, Pager } from '../ui/Pager'
import { Time } from '../ui/Time'

const TYPING_MS = 500

const COLUMNS: Column<Pin>[] = [
  { header: 'Pin', cell: ({ name }) => <strong>{name}</strong> },
  { header: 'Status', cell: ({ pinState }) => <Badge {...windowStatus(pinState)} /> },
  {
    header: 'Revision',
    cell: ({ family, revision }) => (
      <>
        <FamilyLink name={family} /> <RevisionLink family={family} number={revision} />
      </>
    ),
  },
  { header: 'Target', cell: ({ agent, selector }) => (agent ? <AgentLink uid={agent} /> : <code>{selector}</code>) },
  {
    header: 'Agents',
    cell: ({ family, agent, selector, agents, elsewhere }) => (
      <>
        <AgentCount value={agents} filter={agent ? { text: agent } : { family, selector }} />
        {elsewhere > 0n && <span className="muted"> ({count(elsewhere)} on another revision)</span>}
      </>
    ),
  },
  { header: 'Reason', layout: 'wrap', cell: ({ reason }) => reason },
  { header: 'Owner', cell: ({ owner }) => owner },
  { header: 'Expires', cell: ({ untilMs }) => <Time ms={untilMs} /> },
  {
    header: 'Actions',
    layout: 'actions',
    cell: ({ name, agent }) => (
      <Action
        label="Remove"
        variant="danger"
        title={`Remove the pin ${name}`}
        description={
          agent ? 'The agent follows its family again.' : 'The agents keep their config until the next rollout.'
        }
        permission={Permission.PIN}
        run={async ({ idempotencyKey }) => {
          await call(rpc.removePin, { name, idempotencyKey })
          return `Removed the pin ${name}.`
        }}
      >
        {agent && <Backlogs of={{ uids: [agent] }} />}
      </Action>
    ),
  },
]

export default function PinsPage() {
  const query = useApi(rpc.listPins, { pageSize: PAGE_SIZE, pageToken: useUrlState().get('page') })
  return (
    <Page
      title="Pins"
      description="A pin holds agents at a revision for up to 90 days. Pinned agents miss fixes."
      actions={
        <Action
          label="Set pin"
          variant="primary"
          title="Set a pin"
          description="This replaces any pin with the same name."
          permission={Permission.PIN}
          run={async ({ value, idempotencyKey }) => {
            const { name } = await call(rpc.setPin, {
              name: value('name'),
              family: value('family'),
              agent: value('agent'),
              selector: value('selector'),
              revision: parseRevision(value('revision')),
              reason: value('reason'),
              owner: value('owner'),
              untilMs: parseUtc(value('until')),
              unmasked: value('unmasked') !== '',
              idempotencyKey,
            })
            return `Set the pin ${name}.`
          }}
        >
          <PinFields />
        </Action>
      }
    >
      <div className="card">
        <Loaded query={query}>
          {({ pins, nextPageToken }) => (
            <>
              <DataTable
                stack
                label="Pins"
                rows={pins}
                columns={COLUMNS}
                rowId={({ name }) => name}
                empty={<Empty title="No pins">Every agent follows its family.</Empty>}
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function PinFields() {
  const families = useApi(rpc.listFamilies, { pageSize: 1000 }, { poll: POLL.never }).data?.families ?? []
  const [target, setTarget] = useState('agent')
  const [selector, setSelector] = useState('')
  return (
    <>
      <TextField label="Name" name="name" required autoFocus />
      <div className="filters">
        <Select label="Family" name="family" required options={families.map(({ name }) => name)} />
        <TextField
          label="Revision number"
          name="revision"
          placeholder="The stable one"
          inputMode="numeric"
          pattern="\d{1,18}"
        />
      </div>
      <Checkbox label="Allow an unmasked revision" name="unmasked" />
      <Select
        label="Target"
        value={target}
        onChange={(event) => setTarget(event.target.value)}
        options={[
          ['agent', 'One agent, which moves to the revision'],
          ['selector', 'Matching agents, which keep their config'],
        ]}
      />
      {target === 'agent' ? (
        <AgentField />
      ) : (
        <div className="field">
          <label htmlFor="pin-selector">Selector</label>
          <SelectorInput id="pin-selector" name="selector" required value={selector} onChange={setSelector} />
        </div>
      )}
      <TextField label="Reason" name="reason" required />
      <div className="filters">
        <TextField label="Owner" name="owner" placeholder="You" />
        <TextField label="Until (UTC)" name="until" type="datetime-local" required />
      </div>
    </>
  )
}

function AgentField() {
  const [typed, setTyped] = useState('')
  const agent = useDebounced(typed.trim(), TYPING_MS)
  return (
    <>
      <TextField
        label="Agent"
        name="agent"
        placeholder="Name or uid"
        required
        onChange={(event) => setTyped(event.target.value)}
      />
      {agent && <Backlogs of={{ uids: [agent] }} />}
    </>
  )
}
