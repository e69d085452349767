import { useMemo, type ReactNode } from 'react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { POLL, useApi } from '../../api/query'
import { ConfigFiles } from '../../components/ConfigFiles'
import { RevisionLink } from '../../components/links'
import { PipelineDiagram } from '../../components/PipelineDiagram'
import { Unreadable } from '../../components/Unreadable'
import type { ConfigFile } from '../../gen/muster/v1/agents_pb'
import type { Piece } from '../../gen/muster/v1/authoring_pb'
import type { Family, Revision, Role, RoleCollector } from '../../gen/muster/v1/families_pb'
import { plural, revision as revisionLabel, shortHash } from '../../model/format'
import { GENERATED_FILE } from '../../model/overlay'
import { addonOf, piecesOf } from '../../model/pieces'
import { pipelineGraph, withoutCounting } from '../../model/pipeline'
import { COLLECTOR_FILE } from '../../model/versions'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'
import { RemovePiece } from '../recipes/RemovePiece'
import { useProposal } from '../recipes/useProposal'
import { AddonFiles } from './AddonFiles'
import { PieceTable } from './PieceTable'

/** Each role of a revision, with its sources, filters and backends. */
export function RoleCards({ family, revision }: { family: Family; revision: Revision }) {
  const running = family.target || family.stable
  const isRunning = revision.number === running
  const { data, error } = useApi(
    rpc.listPieces,
    { family: family.name, revision: revision.number, withRates: isRunning },
    { poll: isRunning ? POLL.slow : POLL.never },
  )

  // Saving a removal takes its row off the page, and the dialog must outlive that.
  const { propose, dialog } = useProposal()
  const remove = (piece: Piece) => <RemovePiece family={family} piece={piece} propose={propose} />

  return (
    <>
      {error && (
        <Notice tone="warn" title="Could not load the sources, filters and backends">
          {errorMessage(error)}
        </Notice>
      )}
      <Unreadable partitions={data?.unreadable} items="rates" />
      {running > 0n && !isRunning && (
        <p className="muted">
          The agents run <RevisionLink family={family.name} number={running} />. Open it to see rates, or to remove a
          source, filter or backend.
        </p>
      )}
      {revision.roles.map((role) => (
        <RoleCard key={role.name} role={role} revision={revision}>
          <PieceTable
            family={family.name}
            role={role.name}
            pieces={piecesOf(data?.pieces ?? [], role.name)}
            action={isRunning ? remove : undefined}
          />
        </RoleCard>
      ))}
      {dialog}
    </>
  )
}

function RoleCard({ role, revision, children }: { role: Role; revision: Revision; children: ReactNode }) {
  const { name, selector, after, matched, config, collector, addons } = role
  const origins = revision.overlays.map((overlay) => `${overlay.name} ${revisionLabel(overlay.version)}`).join(', ')
  const withOrigin = (file: ConfigFile) =>
    file.name === GENERATED_FILE ? { ...file, note: `read-only, generated from the overlays ${origins}` } : file
  const ownFiles = config.filter(
    (file) => !addons.some((addon) => addon.name === addonOf(file)) && !(collector && file.name === COLLECTOR_FILE),
  )

  return (
    <Card
      title={`Role ${name}`}
      flush
      aside={
        <>
          {after.length > 0 && <span>after {after.join(', ')}</span>}
          {role.replacesLocalConfig && <Badge tone="muted" label="replaces local config" />}
          <code className="pill">{selector}</code>
          <Link to={paths.agents({ selector })}>{plural(matched, 'matching agent')}</Link>
        </>
      }
    >
      {collector && <Collector collector={collector} />}
      {children}
      <Pipelines config={config} />
      <ConfigFiles label={`Config of role ${name}`} files={ownFiles.map(withOrigin)} />
      {addons.map((addon) => (
        <AddonFiles key={addon.name} addon={addon} files={config.filter((file) => addonOf(file) === addon.name)} />
      ))}
    </Card>
  )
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
