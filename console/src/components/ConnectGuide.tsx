import { useState } from 'react'
import { Link } from 'react-router'
import { opampListener, rpc } from '../api/client'
import { fleetPoll, namedQuery, POLL, useApi, usePolled } from '../api/query'
import { session } from '../api/session'
import { plural } from '../model/format'
import { shellQuote } from '../model/shell'
import { paths } from '../paths'
import { LinkButton } from '../ui/Button'
import { TextField } from '../ui/fields'
import { useDraft } from '../ui/hooks'
import { Skeleton } from '../ui/Loaded'
import { Notice } from '../ui/Notice'
import { Snippet } from '../ui/Snippet'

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
  const [endpoint, setEndpoint] = useDraft(serverEndpoint)
  const [version, setVersion] = useState('0.158')
  const [executable, setExecutable] = useState('/usr/local/bin/otelcol-contrib')
  const summary = useApi(
    rpc.getFleetSummary,
    {},
    { poll: (fleet) => (fleet?.agents ? fleetPoll(fleet.agents) : POLL.live) },
  )
  const connected = summary.data?.connected ?? 0n
  const needsToken = session.token() !== null
  const command = [
    `muster supervisor-config --version ${shellQuote(version)}`,
    `--endpoint ${shellQuote(endpoint)}`,
    `--executable ${shellQuote(executable)}`,
    ...(needsToken ? ['--token-env MUSTER_AGENT_TOKEN'] : []),
    '--storage ./supervisor --attribute role=agent > supervisor.yaml',
  ].join(' \\\n    ')

  return (
    <ol className="steps">
      <li>
        <h2>Install the collector and its Supervisor</h2>
        <p className="muted">
          Muster manages a collector through the OpAMP Supervisor, <code>opampsupervisor</code>. The collector build
          must include the <code>opamp</code> extension.
        </p>
      </li>
      {needsToken && (
        <li>
          <h2>Create an agent token</h2>
          <p className="muted">
            Create one under <Link to="/tokens">Tokens</Link>, and set <code>MUSTER_AGENT_TOKEN</code> to its secret on
            the collector's host.
          </p>
        </li>
      )}
      <li>
        <h2>Generate the Supervisor's config</h2>
        <div className="filters">
          <TextField
            label="OpAMP endpoint, as the host reaches it"
            value={endpoint}
            onChange={(event) => setEndpoint(event.target.value)}
          />
          <TextField label="Supervisor version" value={version} onChange={(event) => setVersion(event.target.value)} />
          <TextField
            label="Collector binary"
            value={executable}
            onChange={(event) => setExecutable(event.target.value)}
          />
        </div>
        <Snippet label="config command" text={command} />
      </li>
      <li>
        <h2>Start the Supervisor</h2>
        <Snippet label="start command" text="opampsupervisor --config supervisor.yaml" />
        {connected > 0n ? (
          <Notice
            tone="ok"
            title={`${plural(connected, 'agent')} connected`}
            action={<LinkButton to={paths.agents()}>View agents</LinkButton>}
          />
        ) : (
          <Notice tone="info" title="Waiting for the first agent">
            This page updates when it connects.
          </Notice>
        )}
      </li>
      <li>
        <h2>Give it a config</h2>
        <p className="muted">
          An agent stays unassigned until a family claims it. <Link to={paths.newFamily()}>Create a family</Link>,
          preview it and start a rollout.
        </p>
      </li>
    </ol>
  )
}
