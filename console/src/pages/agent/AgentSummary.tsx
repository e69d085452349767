import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { Chips } from '../../components/Chips'
import { FamilyLink, RevisionLink, RolloutLink } from '../../components/links'
import type { Agent, AgentDetail } from '../../gen/muster/v1/agents_pb'
import { ago, count, shortHash } from '../../model/format'
import { lookup } from '../../model/labels'
import { describeConditions } from '../../model/reasons'
import { isSelectorKey, term } from '../../model/selector'
import { paths } from '../../paths'
import { DataTable, type Column } from '../../ui/DataTable'
import { Card, Facts } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { Losses } from './Losses'
import { OutlierNotices } from './OutlierNotices'
import { Pipelines } from './Pipelines'

interface Fact {
  key: string
  value: string
  origin: string
  overridden: boolean
}

const COLUMNS: Column<Fact>[] = [
  { header: 'Key', cell: ({ key }) => <code title={key}>{key}</code> },
  {
    header: 'Value',
    layout: 'wrap',
    cell({ key, value, overridden }) {
      if (overridden) return <s>{value}</s>
      return value && isSelectorKey(key) ? (
        <Link to={paths.agents({ selector: term(key, value) })}>{value}</Link>
      ) : (
        value
      )
    },
  },
  {
    header: 'Origin',
    cell: ({ origin, overridden }) => <span className="muted">{overridden ? `${origin}, overridden` : origin}</span>,
  },
]

function facts({ operatorLabels, tokenLabels, attributes }: AgentDetail): Fact[] {
  const has = (labels: Record<string, string>, key: string) => lookup(labels, key) !== undefined
  return [
    ...Object.entries(operatorLabels).map(([key, value]) => ({
      key,
      value,
      origin: 'operator label',
      overridden: false,
    })),
    ...Object.entries(tokenLabels).map(([key, value]) => ({
      key,
      value,
      origin: 'token label',
      overridden: has(operatorLabels, key),
    })),
    ...attributes.map(({ key, value }) => ({
      key,
      value,
      origin: 'attribute',
      overridden: has(operatorLabels, key) || has(tokenLabels, key),
    })),
  ]
}

export function AgentSummary({ agent, detail }: { agent: Agent; detail: AgentDetail }) {
  const { delivery, health, refused, components } = detail
  const usage = useApi(rpc.getAgentUsage, { uid: agent.uid }).data
  return (
    <>
      <OutlierNotices outliers={usage?.outliers ?? []} />
      <Pipelines detail={detail} usage={usage} />
      <Losses losses={usage?.losses ?? []} />
      <div className="grid-2 top">
        <div className="stack">
          <Card title="Details">
            <Facts
              facts={{
                UID: <code>{agent.uid}</code>,
                Family: agent.family && (
                  <>
                    <FamilyLink name={agent.family} />, role {agent.role}, revision{' '}
                    <RevisionLink family={agent.family} number={agent.revision} />
                  </>
                ),
                Rollout: delivery?.rollout && <RolloutLink id={delivery.rollout} family={agent.family} />,
                Conditions: agent.conditionReasons.length > 0 && <Chips items={describeConditions(agent)} />,
                Collector: [agent.service, agent.version].join(' ').trim(),
                Platform: [agent.os, agent.arch].filter(Boolean).join('/'),
                Transport: [agent.transport, detail.peer].filter(Boolean).join(' from '),
                Token: detail.token,
                'Last seen': ago(agent.lastSeenMsAgo),
                'First seen': <Time ms={detail.firstSeenMs} />,
                Started: health && <Time ms={health.startedMs} />,
                'Delivery hash': agent.deliveryHash && <code>{shortHash(agent.deliveryHash)}</code>,
                'Reported hash': agent.reportedHash && <code>{shortHash(agent.reportedHash)}</code>,
              }}
            />
          </Card>
          {refused.length > 0 && (
            <Card title="Refused configs" flush>
              <DataTable
                stack
                label="Refused configs"
                rows={refused}
                rowId={({ hash }) => hash}
                columns={[
                  { header: 'Hash', cell: ({ hash }) => <code>{shortHash(hash)}</code> },
                  { header: 'Reason', layout: 'wrap', cell: ({ why }) => why },
                  { header: 'When', cell: ({ atMs }) => <Time ms={atMs} /> },
                ]}
              />
            </Card>
          )}
          <Card title="Build">
            {[{ kind: 'capabilities', components: detail.capabilities }, ...components].map(
              ({ kind, components: names }) => (
                <details key={kind}>
                  <summary>
                    {kind} <span className="muted">{count(names.length)}</span>
                  </summary>
                  <Chips items={names} />
                </details>
              ),
            )}
          </Card>
        </div>
        <Card title="Attributes and labels" flush>
          <DataTable
            label="Attributes and labels"
            rows={facts(detail)}
            columns={COLUMNS}
            rowId={(_, index) => String(index)}
          />
        </Card>
      </div>
    </>
  )
}
