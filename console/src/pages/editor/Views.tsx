import { useImperativeHandle, useMemo, useRef, useState, type ComponentProps, type Ref } from 'react'
import { flushSync } from 'react-dom'
import type { Problem } from '../../model/manifest'
import { canAddVariables, DEFAULT_ROW, partsOf, VARIABLES, withValue, type Part } from '../../model/parts'
import { useDebounced } from '../../ui/hooks'
import { YamlEditor, type EditorHandle } from '../../ui/YamlEditor'
import { configCompletion } from './configCompletion'
import { conflictMarks } from './conflictMarks'
import { SensitiveForm } from './SensitiveForm'
import { AddVariables, VariablesTable } from './VariablesTable'

const MANIFEST = 'Manifest'
const DEBOUNCE_MS = 500

interface Props {
  text: string
  /** Without it, the text is read-only. */
  onChange?: (text: string) => void
  problems?: Problem[]
  /** Unset for the manifest. A part is read when its view opens, so that the view keeps what is being typed. */
  part?: Part
  setPart: (part: Part | undefined) => void
  /** For a config's view: the line at which it shows a line of the manifest. */
  shownLine?: (line: number) => number | undefined
  ref: Ref<EditorHandle>
}

/** The manifest, or one part of it in its own shape. Every view edits the same text. */
export function Views({ text, onChange, problems, part, setPart, shownLine, ref }: Props) {
  const editor = useRef<EditorHandle>(null)
  const settled = useDebounced(text, DEBOUNCE_MS)
  const labels = useMemo(() => partsOf(settled).map(({ label }) => label), [settled])
  const lacksVariables = useMemo(() => canAddVariables(settled), [settled])
  const shownProblems = useMemo(
    () => problems?.map((problem) => ({ ...problem, line: problem.line && shownLine?.(problem.line) })),
    [problems, shownLine],
  )
  const showManifest = () => flushSync(() => setPart(undefined))
  useImperativeHandle(ref, () => ({
    goToLine(line) {
      const shown = shownLine?.(line)
      if (shown === undefined) showManifest()
      editor.current?.goToLine(shown ?? line)
    },
    openSearch() {
      if (part?.kind !== 'config') showManifest()
      editor.current?.openSearch()
    },
  }))
  const set = (value: unknown) => part && onChange?.(withValue(text, part.path, value))
  const current = part?.label ?? MANIFEST

  return (
    <div className="stack">
      {onChange && (
        <div className="row between">
          <div className="segments views" role="group" aria-label="View">
            {[...new Set([MANIFEST, ...labels, current])].map((label) => (
              <button
                key={label}
                type="button"
                aria-pressed={label === current}
                onClick={() => setPart(partsOf(text).find((it) => it.label === label))}
              >
                {label}
              </button>
            ))}
          </div>
          {lacksVariables && (
            <AddVariables
              onAdd={(variables) => {
                const next = withValue(text, VARIABLES, variables)
                onChange(next)
                setPart(partsOf(next).find(({ kind }) => kind === 'variables'))
              }}
            />
          )}
        </div>
      )}
      <div className="card" key={current}>
        {!part && (
          <Text
            ref={editor}
            label={MANIFEST}
            initialText={text}
            onChange={onChange}
            problems={problems}
            extensions={onChange && [configCompletion(), conflictMarks]}
          />
        )}
        {part?.kind === 'config' && (
          <Text
            ref={editor}
            label={`Config of ${part.label.replace(/^./, (first) => first.toLowerCase())}`}
            initialText={part.text}
            problems={shownProblems}
            onChange={set}
            extensions={[configCompletion(part.selector), conflictMarks]}
          />
        )}
        {part?.kind === 'variables' && (
          <VariablesTable
            manifest={text}
            by={part.by}
            initial={part.rows}
            initialDefaults={part.defaults}
            onDefaults={(row) => onChange?.(withValue(text, DEFAULT_ROW, row.size > 0 ? row : undefined))}
            required={problems?.flatMap(({ missing }) => missing ?? []) ?? []}
            onChange={set}
          />
        )}
        {part?.kind === 'sensitive' && <SensitiveForm initial={part.settings} onChange={set} />}
      </div>
    </div>
  )
}

/** Ignores later values of `initialText`, which are its own edits, and of `extensions`. */
function Text(props: ComponentProps<typeof YamlEditor>) {
  const [{ initialText, extensions }] = useState(props)
  return <YamlEditor {...props} initialText={initialText} extensions={extensions} />
}
