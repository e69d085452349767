import { useImperativeHandle, useMemo, useRef, useState, type ComponentProps, type Ref } from 'react'
import { flushSync } from 'react-dom'
import type { Problem } from '../../model/manifest'
import { partsOf, withValue } from '../../model/parts'
import { useDebounced } from '../../ui/hooks'
import { YamlEditor, type EditorHandle } from '../../ui/YamlEditor'
import { configCompletion } from './configCompletion'
import { conflictMarks } from './conflictMarks'
import { SensitiveForm } from './SensitiveForm'
import { VariablesTable } from './VariablesTable'

const EXTENSIONS = [configCompletion, conflictMarks]
const MANIFEST = 'Manifest'
const DEBOUNCE_MS = 500

interface Props {
  text: string
  /** Without it, the text is read-only. */
  onChange?: (text: string) => void
  problems?: Problem[]
  ref: Ref<EditorHandle>
}

/** The manifest, or one part of it in its own shape. Every view edits the same text. */
export function Views({ text, onChange, problems, ref }: Props) {
  const editor = useRef<EditorHandle>(null)
  // A part is read when its view opens, so that the view keeps what is being typed.
  const [part, setPart] = useState<ReturnType<typeof partsOf>[number]>()
  const settled = useDebounced(text, DEBOUNCE_MS)
  const labels = useMemo(() => partsOf(settled).map(({ label }) => label), [settled])
  const showManifest = () => flushSync(() => setPart(undefined))
  useImperativeHandle(ref, () => ({
    goToLine(line) {
      showManifest()
      editor.current?.goToLine(line)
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
      )}
      <div className="card" key={current}>
        {!part && (
          <Text
            ref={editor}
            label={MANIFEST}
            initialText={text}
            onChange={onChange}
            problems={problems}
            extensions={onChange && EXTENSIONS}
          />
        )}
        {part?.kind === 'config' && (
          <Text
            ref={editor}
            label={`Config of ${part.label.replace('R', 'r')}`}
            initialText={part.text}
            onChange={set}
          />
        )}
        {part?.kind === 'variables' && (
          <VariablesTable
            by={part.by}
            initial={part.rows}
            required={problems?.flatMap(({ missing }) => missing ?? []) ?? []}
            onChange={set}
          />
        )}
        {part?.kind === 'sensitive' && <SensitiveForm initial={part.settings} onChange={set} />}
      </div>
    </div>
  )
}

/** Ignores later values of `initialText`, which are its own edits. */
function Text(props: ComponentProps<typeof YamlEditor>) {
  const [initialText] = useState(props.initialText)
  return <YamlEditor {...props} initialText={initialText} />
}
