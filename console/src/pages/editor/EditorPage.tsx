import { useQuery } from '@tanstack/react-query'
import { useParams } from 'react-router'
import overlayTemplate from '../../../../deploy/overlays/personal-data.yaml?raw'
import { call, rpc } from '../../api/client'
import { namedQuery, useApi } from '../../api/query'
import { FailureNotice } from '../../components/RevisionFailure'
import { loadRevisions } from '../../components/useRevisions'
import { parseRevision, revision as revisionLabel } from '../../model/format'
import { hasRevisions, objectKey, type Kind } from '../../model/objects'
import { recentFailures, startingRevision } from '../../model/revisions'
import { overlayAdding, PLAN_TEMPLATE, POLICY_TEMPLATE } from '../../model/templates'
import { paths } from '../../paths'
import { LinkButton } from '../../ui/Button'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { ManifestEditor } from './ManifestEditor'

/** A new family has a page of its own, because its text depends on the fleet. */
const KINDS = {
  family: { list: { label: 'Families', to: '/families' }, template: '' },
  overlay: { list: { label: 'Overlays', to: '/overlays' }, template: overlayTemplate },
  plan: { list: { label: 'Plans', to: '/plans' }, template: PLAN_TEMPLATE },
  policy: { list: { label: 'Compliance', to: paths.compliance() }, template: POLICY_TEMPLATE },
}

export function EditorPage({ kind }: { kind: Kind }) {
  const { name } = useParams()
  const url = useUrlState()
  const revision = parseRevision(url.get('revision'))
  const { list } = KINDS[kind]
  const lacks = kind === 'overlay' && url.get('lacks')
  const template = lacks ? (overlayAdding(lacks, url.get('pipeline')) ?? overlayTemplate) : KINDS[kind].template
  if (!name) return <ManifestEditor title={`New ${kind}`} parent={list} initialText={template} wholeFleet />
  return <StoredEditor key={`${name} ${revision}`} kind={kind} name={name} revision={revision} />
}

interface Subject {
  kind: Kind
  name: string
  /** The revision to start from; 0: let `startingRevision` choose. */
  revision: bigint
}

/** The text to start from, and the latest one at that moment, which later saves are merged against. */
async function loadStart({ kind, name, revision }: Subject, signal: AbortSignal) {
  const object = { case: kind, value: name }
  const base = await call(rpc.getManifest, { object }, signal)
  if (!hasRevisions(kind)) return { base, manifest: base, history: undefined }
  // A revision that is saved between the two calls is merged like any later one.
  const history = { ...(await loadRevisions(objectKey(kind, name), signal)), latest: base.latestRevision }
  const from = revision || startingRevision(history.revisions, history)
  const manifest = from === history.latest ? base : await call(rpc.getManifest, { object, revision: from }, signal)
  return { base, manifest, history: { ...history, from } }
}

type History = NonNullable<Awaited<ReturnType<typeof loadStart>>['history']>

function StoredEditor(subject: Subject) {
  const { kind, name } = subject
  const key = objectKey(kind, name)
  const query = useQuery({
    ...namedQuery('editor start', [key, String(subject.revision)], (signal) => loadStart(subject, signal)),
    // The edits began from this result, so nothing may refetch it.
    staleTime: 'static',
    gcTime: 0,
  })
  const latest = useApi(
    rpc.getManifest,
    { object: { case: kind, value: name } },
    { uncached: true, enabled: query.isSuccess },
  )
  return (
    <Loaded query={query}>
      {({ base, manifest, history }) => (
        <ManifestEditor
          title={history ? 'Edit' : `Edit ${name}`}
          parent={history ? { label: key, to: paths.family(key) } : KINDS[kind].list}
          initialText={manifest.yaml}
          wholeFleet={kind !== 'family'}
          stored={{ key, base, latest: latest.data ?? base, redacted: manifest.redacted }}
          failed={history?.revisions.find(({ number, failure }) => failure && number === history.from)}
        >
          {history && <Origin family={key} history={history} />}
        </ManifestEditor>
      )}
    </Loaded>
  )
}

/** Says which revision the text came from, and what failed since the stable one. */
function Origin({ family, history: { revisions, stable, latest, from } }: { family: string; history: History }) {
  const canary = useUrlState().get('canary')
  const startFrom = (revision: bigint) => (
    <LinkButton to={paths.editFamily(family, { revision, canary })}>Start from {revisionLabel(revision)}</LinkButton>
  )
  const isStable = from === stable || from === revisions.find(({ number }) => number === stable)?.original
  return (
    <>
      {stable > 0n && !isStable && (
        <Notice tone="info" action={startFrom(stable)}>
          You are editing {revisionLabel(from)}. The stable revision is {revisionLabel(stable)}.
        </Notice>
      )}
      {isStable && from !== latest && (
        <Notice tone="info" action={startFrom(latest)}>
          You are editing the stable revision {revisionLabel(from)}, without the changes of {revisionLabel(latest)}.
        </Notice>
      )}
      {recentFailures(revisions, stable).map((revision) => (
        <FailureNotice
          key={revision.number}
          family={family}
          revision={revision}
          tone={revision.number === from ? 'bad' : 'warn'}
        />
      ))}
      {canary && (
        <Notice tone="info">
          After you save, <strong>Preview canary</strong> starts with the agents that match <code>{canary}</code>.
        </Notice>
      )}
    </>
  )
}
