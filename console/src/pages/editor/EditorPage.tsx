import { useQuery } from '@tanstack/react-query'
import { useParams } from 'react-router'
import overlayTemplate from '../../../../deploy/overlays/personal-data.yaml?raw'
import { call, rpc } from '../../api/client'
import { namedQuery, useApi } from '../../api/query'
import { FailureNotice } from '../../components/RevisionFailure'
import { loadRevisions } from '../../components/useRevisions'
import type { GetManifestResponse } from '../../gen/muster/v1/families_pb'
import { parseRevision, revision as revisionLabel, sentence } from '../../model/format'
import { hasRevisions, objectKey, type Kind } from '../../model/objects'
import { recentFailures } from '../../model/revisions'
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
  /** The revision to start from; 0: the server chooses. */
  revision: bigint
}

/** The text to start from, and the server's base of an edit at that moment, which later saves are merged against. */
async function loadStart({ kind, name, revision }: Subject, signal: AbortSignal) {
  const object = { case: kind, value: name }
  const base = await call(rpc.getManifest, { object }, signal)
  if (!hasRevisions(kind)) return { base, edited: base, history: undefined }

  // A revision that is saved between these calls is merged like any later one.
  const history = { ...(await loadRevisions(objectKey(kind, name), signal)), latest: base.latestRevision }
  const isBase = revision === 0n || revision === base.revision
  return { base, edited: isBase ? base : await call(rpc.getManifest, { object, revision }, signal), history }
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
      {({ base, edited, history }) => (
        <ManifestEditor
          title={history ? 'Edit' : `Edit ${name}`}
          parent={history ? { label: key, to: paths.family(key) } : KINDS[kind].list}
          initialText={edited.yaml}
          wholeFleet={kind !== 'family'}
          stored={{ key, edited, base, latest: latest.data ?? base }}
          failed={history?.revisions.find(({ number, failure }) => failure && number === edited.revision)}
        >
          {history && <Origin family={key} edited={edited} history={history} />}
          {latest.data && edited.revision === base.revision && latest.data.revision < base.revision && (
            <Notice tone="warn" action={<StartFrom family={key} revision={latest.data.revision} />}>
              {revisionLabel(edited.revision)} failed, was rejected or was undone while you were editing. Your text
              still has its changes.
            </Notice>
          )}
        </ManifestEditor>
      )}
    </Loaded>
  )
}

function StartFrom({ family, revision }: { family: string; revision: bigint }) {
  const canary = useUrlState().get('canary')
  return (
    <LinkButton to={paths.editFamily(family, { revision, canary })}>Start from {revisionLabel(revision)}</LinkButton>
  )
}

/** Says which revision the text came from, and what failed since the stable one. */
function Origin({ family, edited, history }: { family: string; edited: GetManifestResponse; history: History }) {
  const { revisions, stable, latest } = history
  const { revision: from, note } = edited
  const canary = useUrlState().get('canary')

  const isStable = from === stable || from === revisions.find(({ number }) => number === stable)?.original
  const other = isStable ? latest : stable
  const hasOther = other > 0n && other !== from
  const relation = isStable
    ? `You are editing the stable revision ${revisionLabel(from)}, without the changes of ${revisionLabel(latest)}.`
    : `You are editing ${revisionLabel(from)}. The stable revision is ${revisionLabel(stable)}.`

  return (
    <>
      {(note || hasOther) && (
        <Notice tone="info" action={hasOther && <StartFrom family={family} revision={other} />}>
          {note ? `${sentence(note)}.` : relation}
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
