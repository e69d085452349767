import { useMemo } from 'react'
import { Link } from 'react-router'
import { call, rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { ConfigFiles } from '../../components/ConfigFiles'
import { Findings } from '../../components/Findings'
import { OverlayLinks, RevisionLink } from '../../components/links'
import { PipelineDiagram } from '../../components/PipelineDiagram'
import type { ConfigFile } from '../../gen/muster/v1/agents_pb'
import type { Addon, Family, Revision, RoleCollector } from '../../gen/muster/v1/families_pb'
import { Permission, RevisionState } from '../../gen/muster/v1/types_pb'
import { duration, plural, revision as revisionLabel, shortHash, timestamp } from '../../model/format'
import { GENERATED_FILE } from '../../model/overlay'
import { pipelineGraph, withoutCounting } from '../../model/pipeline'
import { revisionBadge } from '../../model/revisions'
import { COLLECTOR_FILE } from '../../model/versions'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'
import { VariablesCard } from './VariablesCard'

export function RevisionView({ family, revision }: { family: Family; revision: Revision }) {
  const name = revisionLabel(revision.number)
  const approvals = revision.given.map(({ by, plan, reason }) => `${by}, with plan ${plan}${reason && `: ${reason}`}`)
  const origins = revision.overlays.map((overlay) => `${overlay.name} ${revisionLabel(overlay.version)}`).join(', ')
  const withOrigin = (file: ConfigFile) =>
    file.name === GENERATED_FILE ? { ...file, note: `read-only, generated from the overlays ${origins}` } : file
  return (
    <>
      {revision.rejected && (
        <Notice tone="bad" title="Rejected">
          {revision.rejected}
        </Notice>
      )}
      <Findings findings={revision.findings} />
      <Card
        title={`Revision ${name}`}
        aside={
          <>
            <Badge {...revisionBadge(revision)} />
            {revision.revisionState === RevisionState.DRAFT && (
              <Action
                label="Validate"
                title={`Validate ${name} again`}
                description="Runs every check again, for example after you fixed a label."
                permission={Permission.EDIT}
                run={async ({ idempotencyKey }) => {
                  await call(rpc.validateRevision, { family: family.name, revision: revision.number, idempotencyKey })
                  return `Validated ${name}.`
                }}
              />
            )}
          </>
        }
      >
        <Facts
          facts={{
            Note: revision.note,
            Created: `${timestamp(revision.createdMs)} by ${revision.author}`,
            Hash: <code title={revision.hash}>{shortHash(revision.hash)}</code>,
            Commit: revision.commit && <code>{revision.commit}</code>,
            'Composed from': revision.original > 0n && <RevisionLink family={family.name} number={revision.original} />,
            Overlays: revision.overlays.length > 0 && <OverlayLinks overlays={revision.overlays} />,
            Telemetry: <Telemetry family={family} revision={revision} />,
            Durability: revision.durabilityDirectory ? <code>{revision.durabilityDirectory}</code> : 'Off',
            Approvals: (
              <span className="prewrap">
                {[revision.approvals > 0 ? `${revision.approvals} required` : 'None required', ...approvals].join('\n')}
              </span>
            ),
            Policies: revision.policies.length > 0 && (
              <span className="prewrap">
                <Message text={revision.policies.join('\n')} />
              </span>
            ),
          }}
        />
      </Card>
      {revision.variables && <VariablesCard variables={revision.variables} />}
      {revision.roles.map(({ name: role, selector, after, matched, config, collector, addons, ...settings }) => (
        <Card
          key={role}
          title={`Role ${role}`}
          flush
          aside={
            <>
              {after.length > 0 && <span>after {after.join(', ')}</span>}
              {settings.replacesLocalConfig && <Badge tone="muted" label="replaces local config" />}
              <code className="pill">{selector}</code>
              <Link to={paths.agents({ selector })}>{plural(matched, 'matching agent')}</Link>
            </>
          }
        >
          {collector && <Collector collector={collector} />}
          <Pipelines config={config} />
          <ConfigFiles
            label={`Config of role ${role}`}
            files={config
              .filter((file) => !collector || file.name !== COLLECTOR_FILE)
              .map((file) => withSelector(withOrigin(file), addons))}
          />
        </Card>
      ))}
    </>
  )
}

function withSelector(file: ConfigFile, addons: Addon[]): ConfigFile {
  const addon = addons.find(({ name }) => file.name.startsWith(`~muster-addon.${name}.`))
  return addon ? { ...file, note: `add-on ${addon.name}, for agents with ${addon.selector}` } : file
}

function Pipelines({ config }: { config: ConfigFile[] }) {
  const graph = useMemo(
    () =>
      withoutCounting(
        pipelineGraph(
          config.map(({ body }) => body),
          undefined,
        ),
      ),
    [config],
  )
  return graph.nodes.length > 0 && <PipelineDiagram graph={graph} draft wide />
}

/** The API reports only the family's own setting, so an overlay's shows in the file that it generates. */
const overlayAddsTelemetry = ({ roles }: Revision) =>
  roles.some(({ config }) => config.some(({ name, body }) => name === GENERATED_FILE && /\bperiodic"?:/.test(body)))

function Telemetry({ family: { name, stable }, revision }: { family: Family; revision: Revision }) {
  const interval = revision.telemetryIntervalMs
  // A revision without overlays gets those of the stable one when it is rolled out.
  const inherits = interval === 0n && stable > 0n && revision.overlays.length === 0
  const running = useApi(rpc.getFamily, { name, revision: stable }, { poll: POLL.never, enabled: inherits })
  const composed = (inherits && running.data?.revision) || revision
  if (interval === 0n && !overlayAddsTelemetry(composed)) {
    return (
      <>
        Off. For usage charts and the flow check, set <code>telemetry: true</code> under <code>spec</code> and roll out
        the new revision.
      </>
    )
  }
  return (
    <>
      On, {interval > 0n ? `every ${duration(interval)}` : 'through an overlay'}. See the{' '}
      <Link to={paths.usage({ family: name })}>usage</Link>.
    </>
  )
}

function Collector({ collector }: { collector: RoleCollector }) {
  const packages = collector.packages.map(({ os, arch, url, sha256, signed }): [string, string] => [
    `${os}/${arch}`,
    `${url} (SHA-256 ${shortHash(sha256)}, ${signed ? 'signed' : 'not signed'})`,
  ])
  return (
    <div className="card-body">
      <Facts facts={{ Collector: collector.version, ...Object.fromEntries(packages) }} />
    </div>
  )
}
