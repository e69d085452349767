import { keepPreviousData, useQuery } from '@tanstack/react-query'
import { useMemo, useRef, useState, type ReactNode } from 'react'
import { useNavigate } from 'react-router'
import { useDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { Permission } from '../../gen/muster/v1/types_pb'
import { diffTexts, parseUnified } from '../../model/diff'
import { count } from '../../model/format'
import { readManifest, type Problem } from '../../model/manifest'
import { overlayKey, revisionOf } from '../../model/overlay'
import { paths } from '../../paths'
import { Action, type Submission } from '../../ui/Action'
import { Button } from '../../ui/Button'
import { DiffView } from '../../ui/DiffView'
import { download } from '../../ui/download'
import { TextField } from '../../ui/fields'
import { useDebounced } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Notice, ToneIcon } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { YamlEditor, type EditorHandle } from '../../ui/YamlEditor'
import { LeaveGuard, SAVED } from './LeaveGuard'
import { RoleMatches } from './RoleMatches'
import { asManifests, refuseExistingPlans, refuseExistingPolicies, validate } from './validate'

const DEBOUNCE_MS = 500
const PROBLEMS_SHOWN = 50

interface Props {
  title: string
  parent: { label: string; to: string }
  /** Read once: a later value does not replace the user's edits. */
  initialText: string
  /** What is being edited; unset for a new object. An overlay or a policy has its prefix. A plan or a policy has revision 0. */
  existing?: { name: string; revision: bigint; source: string; redacted: boolean }
  children?: ReactNode
}

export function ManifestEditor({ title, parent, initialText, existing, children }: Props) {
  const navigate = useNavigate()
  const editor = useRef<EditorHandle>(null)
  const [original] = useState(initialText)
  const [text, setText] = useState(original)
  const settled = useDebounced(text, DEBOUNCE_MS)
  const roles = useMemo(() => readManifest(settled).families.flatMap((family) => family.roles), [settled])
  const readOnly =
    useDenial(Permission.EDIT) ?? (existing?.redacted ? 'Secrets in this manifest are hidden from you.' : undefined)
  const validation = useQuery({
    queryKey: ['validation', settled],
    queryFn: ({ signal }) => validate(settled, signal),
    enabled: !readOnly,
    placeholderData: keepPreviousData,
    refetchOnWindowFocus: false,
    gcTime: 0,
  })
  const checked = text === settled && !validation.isPlaceholderData ? validation.data : undefined
  const draft = checked?.problems.some(({ severity }) => severity === 'error') === true && checked.storable

  function blocker(): string | undefined {
    if (readOnly) return readOnly
    if (existing && text === original) return 'Nothing has changed.'
    if (!checked) return 'The manifest has not been validated yet.'
    return checked.storable || checked.patch ? undefined : 'Fix the errors first.'
  }

  async function save({ value, idempotencyKey }: Submission) {
    // Any other object in the text must be new, so that a changed name cannot overwrite one.
    const { families, plans, overlays, policies } = readManifest(text)
    await refuseExistingPlans(plans.filter((name) => name !== existing?.name))
    await refuseExistingPolicies(policies.filter((name) => `policy/${name}` !== existing?.name))
    const expected = [...families.map(({ name }) => name), ...overlays.map(overlayKey)].map(
      (name) => [name, name === existing?.name ? existing.revision : 0n] as const,
    )
    const { results } = await call(rpc.apply, {
      manifests: asManifests(text),
      note: value('note'),
      draft,
      expectedRevisions: Object.fromEntries(expected),
      idempotencyKey,
    })
    const saved = results.find((result) => result.revision > 0n)
    const family = saved && (saved.kind === 'Overlay' ? overlayKey(saved.name) : saved.name)
    await navigate(family ? paths.family(family) : parent.to, { state: SAVED })
    return family ? `Saved ${family} ${revisionOf(family, saved.revision)}. Preview it to start a rollout.` : 'Saved.'
  }

  return (
    <Page
      title={title}
      parent={parent}
      actions={
        existing?.source ? (
          <Button
            variant="primary"
            disabledReason={blocker() ?? (checked?.patch ? undefined : 'The edit changes nothing.')}
            onClick={() => download(`${existing.name.replace('/', '-')}.patch`, 'text/x-diff', [checked?.patch ?? ''])}
          >
            Download patch
          </Button>
        ) : (
          <Action
            label={draft ? 'Save as draft' : 'Save'}
            variant="primary"
            wide={existing !== undefined}
            title={draft ? 'Save a draft' : 'Save the manifest'}
            description={
              draft ? 'A draft has errors and cannot be rolled out.' : 'Nothing is delivered until you start a rollout.'
            }
            disabledReason={blocker() ?? (checked?.patch ? 'A Git source owns an object with this name.' : undefined)}
            run={save}
          >
            {existing && <Changes before={original} after={text} />}
            <TextField label="Note" name="note" hint="Why you made this change." autoFocus />
          </Action>
        )
      }
    >
      {existing?.source && (
        <Notice tone="info">
          The Git source {existing.source} owns this manifest. Your edit becomes a patch to commit there.
        </Notice>
      )}
      {children}
      <div className="with-aside wide">
        <div className="card">
          <YamlEditor
            ref={editor}
            label="Manifest"
            initialText={original}
            onChange={readOnly ? undefined : setText}
            problems={checked?.problems}
          />
        </div>
        <div className="stack">
          <Card title="Validation" aside={!readOnly && !checked && !validation.error && 'Checking…'} flush>
            {readOnly ? (
              <Notice tone="muted" title="Read-only">
                {readOnly}
              </Notice>
            ) : (
              <Loaded query={validation}>
                {({ problems }) => <Problems problems={problems} onSelect={(line) => editor.current?.goToLine(line)} />}
              </Loaded>
            )}
          </Card>
          <RoleMatches roles={roles} />
          {validation.data?.patch && (
            <Card title="Patch" flush>
              <DiffView label="Patch" lines={parseUnified(validation.data.patch)} />
            </Card>
          )}
        </div>
      </div>
      <LeaveGuard dirty={text !== original} />
    </Page>
  )
}

/** A component of its own, so that the diff is computed only while the dialog is open. */
function Changes({ before, after }: { before: string; after: string }) {
  return (
    <div className="card">
      <DiffView label="Your changes" lines={diffTexts(before, after)} />
    </div>
  )
}

function Problems({ problems, onSelect }: { problems: Problem[]; onSelect: (line: number) => void }) {
  return (
    <ul className="list" aria-live="polite">
      {problems.length === 0 && (
        <li className="item">
          <ToneIcon tone="ok" />
          No problems found
        </li>
      )}
      {problems.slice(0, PROBLEMS_SHOWN).map(({ severity, message, line }, index) => (
        <li key={index} className="item">
          <ToneIcon tone={severity === 'error' ? 'bad' : 'warn'} />
          <span className="grow prewrap">
            <span className="sr-only">{severity}: </span>
            {line !== undefined && (
              <button type="button" className="link" onClick={() => onSelect(line)}>
                Line {line}
              </button>
            )}
            <span className="block">
              <Message text={message} />
            </span>
          </span>
        </li>
      ))}
      {problems.length > PROBLEMS_SHOWN && (
        <li className="item muted">{count(problems.length - PROBLEMS_SHOWN)} more</li>
      )}
    </ul>
  )
}
