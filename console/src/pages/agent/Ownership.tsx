import { useReadsFleet } from '../../api/caller'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { FamilyLink } from '../../components/links'
import type { Agent, AgentDetail } from '../../gen/muster/v1/agents_pb'
import { Badge } from '../../ui/Badge'
import { DataTable } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'

export function Ownership({ agent, detail }: { agent: Agent; detail: AgentDetail }) {
  const url = useUrlState()
  const families = useApi(rpc.listFamilies, { pageSize: 1000 }, { poll: POLL.never })
  const names = families.data?.families.map(({ name }) => name) ?? []
  const readsFleet = useReadsFleet()
  const owner = readsFleet || names.includes(agent.family) ? agent.family : ''
  const why = url.get('why') || owner || names[0]
  const explained = useApi(rpc.getAgent, { uid: agent.uid, why }, { enabled: why !== undefined })

  return (
    <>
      <Card title="Owner and claims">
        <Facts
          facts={{
            Owner: agent.family ? (
              <>
                <FamilyLink name={agent.family} />, role {agent.role}
              </>
            ) : (
              'None. An agent joins a family when a stable revision or a rollout claims it.'
            ),
            Claims: <span className="prewrap">{detail.claims.join('\n') || 'No family claims this agent.'}</span>,
          }}
        />
      </Card>
      <Card
        title="Why each role matches or not"
        flush
        aside={
          why && (
            <div className="inline-fields">
              <Select
                label="Latest revision of"
                options={[...new Set([...names, why])]}
                value={why}
                onChange={(event) => url.set({ why: event.target.value })}
              />
            </div>
          )
        }
      >
        {why ? (
          <Loaded query={explained}>
            {(response) => (
              <DataTable
                stack
                label="Role matches"
                rows={response.why}
                rowId={({ role }) => role}
                columns={[
                  { header: 'Role', cell: ({ role }) => role },
                  {
                    header: 'Result',
                    cell: ({ matched }) => (
                      <Badge tone={matched ? 'ok' : 'muted'} label={matched ? 'match' : 'no match'} />
                    ),
                  },
                  { header: 'Explanation', layout: 'wrap', cell: (match) => <Message text={match.why} /> },
                ]}
              />
            )}
          </Loaded>
        ) : (
          <Loaded query={families}>
            {() => <Empty title={readsFleet ? 'No families yet' : 'Your team has no family yet'} />}
          </Loaded>
        )}
      </Card>
    </>
  )
}
