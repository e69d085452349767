import { useState, type ReactNode } from 'react'
import { Link } from 'react-router'
import { useDenial, useTeams } from '../api/caller'
import { opampListener, rpc } from '../api/client'
import { fleetPoll, namedQuery, POLL, useApi, usePolled } from '../api/query'
import { session } from '../api/session'
import { Permission } from '../gen/muster/v1/types_pb'
import { connectSteps, isLoopback, PLATFORMS, TEST_LOG } from '../model/connect'
import { plural } from '../model/format'
import { paths } from '../paths'
import { Badge } from '../ui/Badge'
import { LinkButton } from '../ui/Button'
import { TextField } from '../ui/fields'
import { useDraft } from '../ui/hooks'
import { Skeleton } from '../ui/Loaded'
import { Notice } from '../ui/Notice'
import { Snippet } from '../ui/Snippet'
import { Tabs, useTab } from '../ui/Tabs'
import { NewToken, type Issued } from './NewToken'

const DEFAULT_LISTENER = { port: 4320, path: '/v1/opamp', tls: false }

export function ConnectGuide() {
  const listener = usePolled(namedQuery('opamp listener', null, opampListener), { poll: POLL.never })
  if (listener.isPending) return <Skeleton />
  const { port, path, tls } = listener.data ?? DEFAULT_LISTENER
  // A proxy may serve TLS in front of a listener that does not.
  const scheme = tls || location.protocol === 'https:' ? 'wss' : 'ws'
  return (
    <>
      {!listener.data && (
        <Notice tone="warn" title="The server did not report its OpAMP port">
          The endpoint below has the default port and path. Check them.
        </Notice>
      )}
      <Steps serverEndpoint={`${scheme}://${location.hostname}:${port}${path}`} />
    </>
  )
}

function Steps({ serverEndpoint }: { serverEndpoint: string }) {
  const agents = useApi(
    rpc.listAgents,
    { state: 'connected', pageSize: 1 },
    { poll: (page) => (page?.total ? fleetPoll(page.total) : POLL.live) },
  )
  const connected = agents.data?.total ?? 0n
  const families = useApi(rpc.listFamilies, { pageSize: 20 }).data?.families ?? []
  const [first] = families
  const onOneHost = useTab('on', PLATFORMS) === 'host'
  const needsToken = session.token() !== null
  return (
    <ol className="steps">
      {needsToken && (
        <Step title="Create an agent token" done={connected > 0n}>
          <AgentToken />
        </Step>
      )}
      <Step title="Run a collector" done={connected > 0n}>
        <Commands serverEndpoint={serverEndpoint} needsToken={needsToken} />
        {connected > 0n ? (
          <Notice
            tone="ok"
            title={`${plural(connected, 'agent')} connected`}
            action={<LinkButton to={paths.agents()}>View agents</LinkButton>}
          />
        ) : (
          <Notice tone="info" title="Waiting for the first agent">
            This page updates when it connects. If it does not, see{' '}
            <Link to="/manual/operate/connection-problems">why a collector does not connect</Link>.
          </Notice>
        )}
      </Step>
      <Step title="Write its config" done={first !== undefined}>
        <p className="muted">
          A family says which agents get which config. <Link to={paths.newFamily()}>Create a family</Link>, or{' '}
          <Link to={paths.agents()}>open an agent</Link> and import the config that it runs.
        </p>
      </Step>
      <Step title="Roll it out" done={families.some(({ stable }) => stable > 0n)}>
        <p className="muted">
          Saving delivers nothing. Open {first ? <Link to={paths.family(first.name)}>the family</Link> : 'the family'},
          preview it and start a rollout.
        </p>
      </Step>
      {onOneHost && (
        <Step title="Send a test log" done={false}>
          <p className="muted">With a new family's config, run this on the collector's host.</p>
          <Snippet label="test log command" text={TEST_LOG} />
          <p className="muted">
            The collector prints it: run <code>grep -o 'login by [^)]*' supervisor/agent.log</code>. Once an overlay
            counts email addresses, <Link to="/leaks">Leaks</Link> counts the logs that you send.
          </p>
        </Step>
      )}
    </ol>
  )
}

function Step({ title, done, children }: { title: string; done: boolean; children: ReactNode }) {
  return (
    <li>
      <div className="row">
        <h2>{title}</h2>
        {done && <Badge tone="ok" label="done" />}
      </div>
      {children}
    </li>
  )
}

function AgentToken() {
  const [issued, setIssued] = useState<Issued>()
  const teams = useTeams()
  if (useDenial(Permission.MANAGE_TOKENS)) {
    return (
      <p className="muted">
        Ask an admin for an agent token, and set <code>MUSTER_AGENT_TOKEN</code> to it in your shell.
        {teams.length > 0 && (
          <>
            {' '}
            The token needs your team's name, as the label <code>team={teams[0]}</code>. Without it, you cannot see the
            agent.
          </>
        )}
      </p>
    )
  }
  return issued ? (
    <>
      <p className="muted">Set it in your shell now. It is shown only once.</p>
      <Snippet label="secret" text={`export MUSTER_AGENT_TOKEN=${issued.secret}`} />
    </>
  ) : (
    <div>
      <NewToken onSecret={setIssued} />
    </div>
  )
}

function Commands({ serverEndpoint, needsToken }: { serverEndpoint: string; needsToken: boolean }) {
  const platform = useTab('on', PLATFORMS)
  const [endpoint, setEndpoint] = useDraft(serverEndpoint)
  const [version, setVersion] = useState('0.158')
  const [caFile, setCaFile] = useState('')
  const usesTls = /^\s*(wss|https):/i.test(endpoint)
  const inPods = platform === 'kubernetes' || platform === 'operator'
  const unreachable = inPods && isLoopback(endpoint)
  const steps = unreachable
    ? []
    : connectSteps(platform, { endpoint, version, needsToken, caFile: usesTls ? caFile : '' })
  return (
    <>
      <Tabs label="Where the collector runs" param="on" options={PLATFORMS} />
      <div className="filters">
        <TextField
          label={`OpAMP endpoint, as ${inPods ? 'a pod' : 'the host'} reaches it`}
          aria-invalid={unreachable}
          value={endpoint}
          onChange={(event) => setEndpoint(event.target.value)}
        />
        {!inPods && (
          <TextField label="Collector version" value={version} onChange={(event) => setVersion(event.target.value)} />
        )}
        {!inPods && usesTls && (
          <TextField
            label="Private CA's certificate on the host"
            placeholder="None: the host trusts the server"
            value={caFile}
            onChange={(event) => setCaFile(event.target.value)}
          />
        )}
      </div>
      {unreachable ? (
        <Notice tone="warn" title="Pods cannot reach a loopback address">
          {
            'Enter an endpoint that they can reach, such as `wss://muster.muster.svc:4320/v1/opamp`. The server must accept connections there: see `--opamp-listen`.'
          }
        </Notice>
      ) : (
        <p className="muted">
          <code>muster</code> is the program that runs this server.{' '}
          {inPods
            ? 'If you only need masking, render the overlays into your manifests instead, on the page Overlays.'
            : 'It writes these files offline, on any machine.'}
        </p>
      )}
      {steps.map(({ text, label, command }) => (
        <div key={label} className="command">
          <p>{text}</p>
          <Snippet label={label} text={command} />
        </div>
      ))}
    </>
  )
}
