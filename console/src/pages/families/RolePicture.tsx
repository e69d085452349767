import { useMemo } from 'react'
import { Link } from 'react-router'
import { PipelineDiagram, type Annotation } from '../../components/PipelineDiagram'
import { PieceKind, type Piece } from '../../gen/muster/v1/authoring_pb'
import type { Family, Revision, Role } from '../../gen/muster/v1/families_pb'
import type { LiveRole } from '../../gen/muster/v1/usage_pb'
import { count, plural } from '../../model/format'
import { overlayProcessors } from '../../model/generated'
import { liveFlows, liveRevisionLabel, loggedBy, troubleKind, troublesOf } from '../../model/livePipeline'
import { pieceOf } from '../../model/pieces'
import { compare, pipelinesOf, withoutCounting, type Component, type Pipeline } from '../../model/pipeline'
import { filterLabel, type Status } from '../../model/status'
import { paths } from '../../paths'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { AddRecipeAction } from '../agents/AddRecipe'
import { changeBlocker, RemovePiece } from '../recipes/RemovePiece'
import type { Propose } from '../recipes/useProposal'
import { RoleTroubles } from './RoleTroubles'

interface Props {
  family: Family
  revision: Revision
  role: Role
  /** The revision to compare with. */
  before?: Revision
  live?: LiveRole
  pieces: Piece[]
  /** Unset if the agents do not run this revision, which then has no Add and Remove. */
  propose?: Propose
}

const pipelinesOfRole = (role?: Role) => withoutCounting(pipelinesOf(role?.config.map(({ body }) => body) ?? []))

/** The pipelines to draw, and the names of the processors that overlays put there. */
function draw(revision: Revision, role: Role, before?: Revision): { pipelines: Pipeline[]; ofOverlays: Set<string> } {
  const old = before?.roles.find(({ name }) => name === role.name)
  const ofOverlays = new Set([role, old].flatMap((it) => overlayProcessors(it?.config ?? [])))
  if (!before) return { pipelines: pipelinesOfRole(role), ofOverlays }

  const pipelines = compare(pipelinesOfRole(old), pipelinesOfRole(role))
  // A saved revision gets the overlays only when its rollout starts, so it does not remove them.
  if (revision.overlays.length === 0 && revision.original === 0n) {
    for (const processor of pipelines.flatMap(({ processors }) => processors)) {
      if (ofOverlays.has(processor.name)) processor.change = undefined
    }
  }
  return { pipelines, ofOverlays }
}

export function RolePicture({ family, revision, role, before, live, pieces, propose }: Props) {
  const { pipelines, ofOverlays } = useMemo(() => draw(revision, role, before), [revision, role, before])
  const owner = `${family.name}/${role.name}`
  const troubles = troublesOf(live)
  const remove = (piece: Piece) =>
    propose && <RemovePiece family={family} piece={piece} pieces={pieces} propose={propose} />

  function annotate(component: Component): Annotation {
    const { kind, name } = component
    const piece = pieceOf(pieces, component)
    const own = troubles.filter((trouble) => troubleKind(trouble) === kind && trouble.id === name)
    const logged = loggedBy(live?.errors ?? [], component)

    const badges: Status[] = own.map(({ failing, agents, state }) => ({
      tone: failing ? 'bad' : 'warn',
      label: `${filterLabel(state)} on ${count(agents)}`,
    }))
    if (logged && own.length === 0) badges.push(logged.badge)
    const tone = badges[0]?.tone
    if (kind === 'processor' && ofOverlays.has(name)) badges.push({ tone: 'ok', label: 'overlay' })

    // A processor that passes everything on would only repeat its sources' rate.
    const flows = liveFlows(live, component, revision.number)
    const isPlain = kind === 'processor' && !piece && !flows.some(({ removes }) => removes)

    return {
      tone,
      badges,
      flows: isPlain ? [] : flows,
      error: logged?.text,
      note: piece?.addon && <AddonNote owner={owner} piece={piece} />,
      action: piece && remove(piece),
    }
  }

  const add = (label: string, categories: string[]) =>
    propose && (
      <AddRecipeAction
        label={label}
        title={`${label} to ${owner}`}
        categories={categories}
        filter={{ family: owner }}
        asksForSelector={categories.includes('logs')}
        disabledReason={changeBlocker(family)}
        propose={propose}
      />
    )
  const actions = {
    receivers: add('Add source', ['logs', 'metrics']),
    processors: add('Add filter', ['filter', 'transform']),
    exporters: add('Add backend', ['backend']),
  }

  return (
    <Card title={`Role ${role.name}`} flush aside={<Agents owner={owner} role={role} live={live} />}>
      {pipelines.length > 0 ? (
        <PipelineDiagram pipelines={pipelines} annotate={annotate} actions={actions} />
      ) : (
        <Empty title="No pipelines to draw">
          They may be in files on the hosts. The YAML tab has this role's config.
        </Empty>
      )}
      {pieces
        .filter(({ kind }) => kind === PieceKind.UNSPECIFIED)
        .map((piece) => (
          <div key={piece.key} className="pager">
            <span className="grow">
              <AddonNote owner={owner} piece={piece} />
            </span>
            {remove(piece)}
          </div>
        ))}
      {live && <RoleTroubles owner={owner} live={live} />}
    </Card>
  )
}

function AddonNote({ owner, piece: { name, selector } }: { owner: string; piece: Piece }) {
  if (selector === '*') return `Add-on ${name}`
  return (
    <>
      Add-on {name}, for <Link to={paths.agents({ family: owner, selector })}>{selector}</Link>
    </>
  )
}

/** The agents that the rates are from. */
function Agents({ owner, role: { selector, matched }, live }: { owner: string; role: Role; live?: LiveRole }) {
  const revisions = live?.revisions ?? []
  const isMixed = revisions.length > 1
  const describe = (it: (typeof revisions)[number]) =>
    plural(it.agents, 'agent') +
    (isMixed ? ` on ${liveRevisionLabel(it)}` : '') +
    (it.measured < it.agents ? ` (${count(it.measured)} measured)` : '')

  return (
    <>
      <code className="pill">{selector}</code>
      {live ? (
        <Link to={paths.agents({ family: owner, state: 'connected' })}>{revisions.map(describe).join(', ')}</Link>
      ) : (
        <Link to={paths.agents({ selector })}>{plural(matched, 'matching agent')}</Link>
      )}
      {isMixed && revisions.some(({ measured }) => measured > 0n) && <span>Rates are for one agent</span>}
    </>
  )
}
