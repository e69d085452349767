import { Link, useNavigate, useParams } from 'react-router'
import { useDenial } from '../../api/caller'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { WaitingToken } from '../../components/AcceptToken'
import { AgentActions } from '../../components/AgentActions'
import { CollectorErrors } from '../../components/CollectorErrors'
import type { Agent } from '../../gen/muster/v1/agents_pb'
import { AgentState, DriftKind, Permission, ReasonKind } from '../../gen/muster/v1/types_pb'
import { capitalize, printable, sentence } from '../../model/format'
import { agentStatus, enumLabel, healthStatus, problemStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { LinkButton } from '../../ui/Button'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Tabs, useTab } from '../../ui/Tabs'
import { AgentAddons } from './AgentAddons'
import { AgentConfig } from './AgentConfig'
import { AgentSummary } from './AgentSummary'
import { AgentUsageTab } from './AgentUsageTab'
import { ExportsNothing } from './ExportsNothing'
import { Ownership } from './Ownership'
import { Timeline } from './Timeline'

const TABS = { summary: 'Summary', usage: 'Usage', config: 'Config', ownership: 'Ownership', timeline: 'Timeline' }

function prominentActions({ agentState, conditionReasons }: Agent): string[] {
  const has = (kind: ReasonKind) => conditionReasons.some((reason) => reason.kind === kind)
  return [
    'Label',
    'Restart',
    ...(agentStatus(agentState).tone === 'bad' || has(ReasonKind.CONFLICT) ? ['Retry'] : []),
    ...(has(ReasonKind.OWNER_CHANGING) ? ['Resolve owner'] : []),
  ]
}

export default function AgentPage() {
  const { uid = '' } = useParams()
  const navigate = useNavigate()
  const tab = useTab('tab', TABS)
  const query = useApi(rpc.getAgent, { uid })
  const agent = query.data?.agent
  const importBlocker =
    useDenial(Permission.EDIT) ?? (query.data?.effective.length ? undefined : 'The agent reports no effective config.')

  return (
    <Page
      title={agent?.name ?? uid}
      parent={{ label: 'Agents', to: paths.agents() }}
      status={
        agent && (
          <>
            <Badge {...healthStatus(agent)} />
            <Badge {...agentStatus(agent.agentState)} />
          </>
        )
      }
      actions={
        agent && (
          <>
            <LinkButton to={paths.newFamily({ agent: agent.uid })} disabledReason={importBlocker}>
              Import as family
            </LinkButton>
            <AgentActions
              target={{ uids: [agent.uid] }}
              subject={agent.name}
              prominent={prominentActions(agent)}
              onForgotten={() => void navigate(paths.agents())}
            />
          </>
        )
      }
    >
      <Loaded query={query}>
        {(detail) =>
          agent && (
            <>
              {agent.error && (
                <Notice tone="bad" title="The collector reports an error">
                  <code>{printable(agent.error)}</code>
                </Notice>
              )}
              {detail.addons
                .filter(({ problem }) => problem)
                .map(({ name, problem }) => (
                  <Notice key={name} tone="bad" title={`The add-on ${name} fails on this agent`}>
                    {`${sentence(problem)}.`}
                  </Notice>
                ))}
              {agent.agentState === AgentState.REPORT_ONLY && (
                <Notice tone="info" title="This collector only reports">
                  No family or overlay can change it until a Supervisor runs it. <Link to="/connect">Connect</Link> has
                  the commands.
                </Notice>
              )}
              <WaitingToken conditions={agent.conditionReasons} />
              <ExportsNothing agent={agent} />
              {agent.deliveryStatus?.problems.map((problem, index) => {
                const { label, tone } = problemStatus(problem)
                return (
                  <Notice key={index} tone={tone} title={capitalize(label)}>
                    <span>{printable(capitalize(problem.summary))}.</span>{' '}
                    {index === 0 && !detail.collectorErrors.some(({ warning }) => !warning) && (
                      <>
                        The cause may be in the collector's log, which <code>telemetry: {'{errors: true}'}</code> in its
                        family collects.
                      </>
                    )}
                  </Notice>
                )
              })}
              {detail.collectorErrors.length > 0 && (
                <Card title="From the collector's log">
                  <CollectorErrors errors={detail.collectorErrors} />
                </Card>
              )}
              {detail.drift.map(({ driftKind, text, differences, answer }) => (
                <Notice key={driftKind} tone="warn" title={`${capitalize(enumLabel(DriftKind, driftKind))} drift`}>
                  {[text, ...differences, answer].filter(Boolean).join('\n')}
                </Notice>
              ))}
              <Tabs label="Agent details" param="tab" options={TABS} />
              {tab === 'summary' && <AgentSummary agent={agent} detail={detail} />}
              {tab === 'summary' && <AgentAddons addons={detail.addons} />}
              {tab === 'usage' && <AgentUsageTab uid={agent.uid} />}
              {tab === 'config' && <AgentConfig detail={detail} />}
              {tab === 'ownership' && <Ownership agent={agent} detail={detail} />}
              {tab === 'timeline' && <Timeline uid={agent.uid} />}
            </>
          )
        }
      </Loaded>
    </Page>
  )
}
