import { keepPreviousData, useQuery } from '@tanstack/react-query'
import { useMemo, useRef, useState, type ReactNode } from 'react'
import { useUnknownKeys } from '../../api/attributeKeys'
import { useDenial } from '../../api/caller'
import { namedQuery } from '../../api/query'
import { RecordChanges } from '../../components/RecordChanges'
import { loadRevisions } from '../../components/useRevisions'
import type { RevisionSummary } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { parseUnified } from '../../model/diff'
import { readManifest, type Problem } from '../../model/manifest'
import { findConflicts } from '../../model/merge'
import { lineWithin, type Part } from '../../model/parts'
import { selectorKeys } from '../../model/selector'
import { Button } from '../../ui/Button'
import { DiffView } from '../../ui/DiffView'
import { download } from '../../ui/download'
import { useDebounced } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import type { EditorHandle } from '../../ui/YamlEditor'
import { DraftChanges } from './DraftChanges'
import { DraftPipelines } from './DraftPipelines'
import { LeaveGuard } from './LeaveGuard'
import { RoleMatches } from './RoleMatches'
import { RoleTakeovers } from './RoleTakeovers'
import { SampleRun } from './SampleRun'
import { SaveAction } from './SaveAction'
import { TextChanges } from './TextChanges'
import { useMerge, type Merge, type Stored } from './useMerge'
import { asManifests, validate } from './validate'
import { ValidationList } from './ValidationList'
import { Views } from './Views'

const DEBOUNCE_MS = 500
const FAILED_BEFORE: Problem = { severity: 'warning', message: 'This text is unchanged since its rollout failed.' }

interface Props {
  title: string
  parent: { label: string; to: string }
  /** Read once: a later value does not replace the user's edits. */
  initialText: string
  /** Unset for a new object. */
  stored?: Stored
  /** The revision that `initialText` came from, if its rollout failed. */
  failed?: RevisionSummary
  /** A role that is limited to a team cannot save it. */
  wholeFleet?: boolean
  children?: ReactNode
}

export function ManifestEditor({ title, parent, initialText, stored, failed, wholeFleet, children }: Props) {
  const editor = useRef<EditorHandle>(null)
  const { text, setText, start, expected, incoming } = useMerge(initialText, stored)
  const settled = useDebounced(text, DEBOUNCE_MS)
  // A merge replaces the text that the open part was read from.
  const [view, setView] = useState<{ part?: Part; merges: number }>()
  const part = view?.merges === start.merges ? view.part : undefined
  const shownLine = useMemo(
    () => (part?.kind === 'config' ? lineWithin(settled, part.path) : undefined),
    [settled, part],
  )
  const families = useMemo(() => readManifest(settled).families, [settled])
  const roles = useMemo(() => families.flatMap((family) => family.roles), [families])
  const drawnRoles = part?.kind === 'config' ? roles.slice(part.role, part.role + 1) : roles
  const storedYaml = expected?.yaml
  const storedRoles = useMemo(
    () => (storedYaml ? readManifest(storedYaml).families[0]?.roles : undefined),
    [storedYaml],
  )
  const unknownKeys = useUnknownKeys([...new Set(roles.flatMap(({ selector }) => selectorKeys(selector)))])
  const warnings = [
    ...(failed && settled === initialText ? [FAILED_BEFORE] : []),
    ...unknownKeys.map((key): Problem => ({
      severity: 'warning',
      message: `No agent has the selector's key \`${key}\`.`,
    })),
  ]
  const source = stored?.latest.source
  const readOnly =
    useDenial(Permission.EDIT, wholeFleet) ??
    (stored?.edited.redacted ? 'Secrets in this manifest are hidden from you.' : undefined)
  const validation = useQuery({
    queryKey: ['validation', settled],
    queryFn: ({ signal }) => validate(settled, signal),
    enabled: !readOnly,
    placeholderData: keepPreviousData,
    refetchOnWindowFocus: false,
    gcTime: 0,
  })
  const checked = text === settled && !validation.isPlaceholderData ? validation.data : undefined
  const hasErrors = checked?.problems.some(({ severity }) => severity === 'error') === true
  const isValidEdit = checked !== undefined && !hasErrors && text !== expected?.yaml

  function blocker(): string | undefined {
    if (readOnly) return readOnly
    if (incoming) return 'Merge the newer changes first.'
    if (text === expected?.yaml && !expected.restores) return 'Nothing has changed.'
    if (!checked) return 'The manifest has not been validated yet.'
    return checked.storable || checked.patch ? undefined : 'Fix the errors first.'
  }

  return (
    <Page
      title={title}
      parent={parent}
      actions={
        <>
          {!readOnly && <Button onClick={() => editor.current?.openSearch()}>Find and replace</Button>}
          {families[0] && (
            <SampleRun
              family={families[0]}
              disabledReason={readOnly ?? (hasErrors ? 'Fix the errors first.' : undefined)}
            />
          )}
          {source ? (
            <Button
              variant="primary"
              disabledReason={blocker() ?? (checked?.patch ? undefined : 'The edit changes nothing.')}
              onClick={() => download(`${stored.key.replace('/', '-')}.patch`, 'text/x-diff', [checked?.patch ?? ''])}
            >
              Download patch
            </Button>
          ) : (
            <SaveAction
              text={text}
              expected={expected}
              draft={hasErrors && checked.storable}
              disabledReason={blocker() ?? (checked?.patch ? 'A Git source owns an object with this name.' : undefined)}
              list={parent.to}
            />
          )}
        </>
      }
    >
      {source && (
        <Notice tone="info">
          The Git source {source} owns this manifest. Your edit becomes a patch to commit there.
        </Notice>
      )}
      {start.merges === 0 && children}
      {incoming && stored && <Incoming object={stored.key} incoming={incoming} text={text} />}
      <div className="with-aside editor-layout">
        <Views
          // A merge starts a new undo history, so that Undo cannot drop the other operator's changes unnoticed.
          key={start.merges}
          ref={editor}
          text={text}
          onChange={readOnly ? undefined : setText}
          problems={checked?.problems}
          part={part}
          setPart={(next) => setView({ part: next, merges: start.merges })}
          shownLine={shownLine}
        />
        <div className="stack">
          {families.map((family, index) => (
            <RoleTakeovers key={index} family={family} />
          ))}
          <Card title="Validation" aside={!readOnly && !checked && !validation.error && 'Checking…'} flush>
            {readOnly ? (
              <Notice tone="muted" title="Read-only">
                {readOnly}
              </Notice>
            ) : (
              <Loaded query={validation}>
                {({ problems, notChecked }) => (
                  <ValidationList
                    problems={[...warnings, ...problems]}
                    notChecked={notChecked}
                    shownLine={shownLine}
                    onSelect={(line) => editor.current?.goToLine(line)}
                  />
                )}
              </Loaded>
            )}
          </Card>
          {expected && families[0] && (
            <RecordChanges manifest={isValidEdit ? asManifests(families[0].yaml)[0] : undefined} />
          )}
          {validation.data?.patch && (
            <Card title="Patch" flush>
              <DiffView label="Patch" lines={parseUnified(validation.data.patch)} />
            </Card>
          )}
          {expected && !validation.data?.patch && <DraftChanges stored={expected.yaml} text={settled} part={part} />}
          {drawnRoles.map((role, index) => (
            <DraftPipelines key={index} role={role} stored={storedRoles} />
          ))}
          <RoleMatches roles={roles} />
        </div>
      </div>
      <LeaveGuard dirty={text !== (start.merges > 0 ? expected?.yaml : start.text)} />
    </Page>
  )
}

function Incoming({
  object,
  incoming,
  text,
}: {
  object: string
  incoming: NonNullable<Merge['incoming']>
  text: string
}) {
  const { revision, number, before, after, merge } = incoming
  const history = useQuery({
    ...namedQuery('author', [object, String(number)], (signal) => loadRevisions(object, signal)),
    enabled: number > 0n,
  })
  const author = history.data?.revisions.find((it) => it.number === number)?.author
  return (
    <Notice
      tone="warn"
      title={`${revision ?? 'Another version'} was saved while you were editing`}
      action={
        <Button
          variant="primary"
          disabledReason={findConflicts(text).length > 0 ? 'Resolve the earlier conflicts first.' : undefined}
          onClick={merge}
        >
          Merge
        </Button>
      }
    >
      {author && `${author} saved it. `}Merge these changes into your text before you save.
      <div className="card incoming">
        <TextChanges label="Their changes" before={before} after={after} />
      </div>
    </Notice>
  )
}
