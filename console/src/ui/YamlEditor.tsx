import { defaultKeymap, history, historyKeymap } from '@codemirror/commands'
import { yamlLanguage } from '@codemirror/lang-yaml'
import { syntaxHighlighting } from '@codemirror/language'
import { lintGutter, setDiagnostics, type Diagnostic } from '@codemirror/lint'
import { openSearchPanel, search, searchKeymap } from '@codemirror/search'
import { EditorState, type Extension } from '@codemirror/state'
import { EditorView, highlightActiveLine, keymap, lineNumbers } from '@codemirror/view'
import { parseMixed } from '@lezer/common'
import { classHighlighter } from '@lezer/highlight'
import { useEffect, useEffectEvent, useImperativeHandle, useRef, type Ref } from 'react'
import type { Problem } from '../model/manifest'

export interface EditorHandle {
  goToLine: (line: number) => void
  openSearch: () => void
}

interface Props {
  label: string
  /** A new value discards the edits. */
  initialText: string
  /** Without it, the text is read-only. */
  onChange?: (text: string) => void
  problems?: Problem[]
  /** Must be the same value on every render, because a new one discards the edits. */
  extensions?: Extension
  ref?: Ref<EditorHandle>
}

const nonce = document.querySelector<HTMLMetaElement>('meta[name="csp-nonce"]')?.content ?? ''

/** A manifest holds collector configs as block strings, which are highlighted as YAML too. */
const language = yamlLanguage.configure({
  wrap: parseMixed(({ name }) => (name === 'BlockLiteralContent' ? { parser: yamlLanguage.parser } : null)),
})

/** When Chromium itself replaces a selection, it inserts an inline style, which the content security policy forbids. */
const typeOverSelection = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, view) {
    if (inputType !== 'insertText' || data === null || view.state.selection.main.empty) return false
    view.dispatch(view.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true })
    return true
  },
})

const lineOf = ({ state: { doc } }: EditorView, line: number) => doc.line(Math.min(line, doc.lines))

/** Tab moves the focus and does not indent, so that the editor is no keyboard trap. */
export function YamlEditor({ label, initialText, onChange, problems, extensions, ref }: Props) {
  const parent = useRef<HTMLDivElement>(null)
  const view = useRef<EditorView>(undefined)
  const editable = onChange !== undefined
  const notify = useEffectEvent((text: string) => onChange?.(text))

  useEffect(() => {
    const editor = new EditorView({
      parent: parent.current ?? undefined,
      doc: initialText,
      extensions: [
        EditorView.cspNonce.of(nonce),
        EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
        EditorState.readOnly.of(!editable),
        EditorView.updateListener.of((update) => update.docChanged && notify(update.state.doc.toString())),
        editable
          ? [
              lintGutter(),
              history(),
              typeOverSelection,
              highlightActiveLine(),
              keymap.of([...defaultKeymap, ...historyKeymap]),
            ]
          : EditorView.lineWrapping,
        lineNumbers(),
        language,
        // The browser's own search sees only the lines that are on the screen.
        search({ top: true }),
        keymap.of(searchKeymap),
        extensions ?? [],
        syntaxHighlighting(classHighlighter),
      ],
    })
    view.current = editor
    return () => editor.destroy()
  }, [initialText, label, editable, extensions])

  useEffect(() => {
    const editor = view.current
    if (!editor || !problems) return
    const diagnostics = problems.flatMap(({ line, severity, message }): Diagnostic[] => {
      if (line === undefined) return []
      const { from, to, text } = lineOf(editor, line)
      return [{ from: from + Math.max(0, text.search(/\S/)), to, severity, message }]
    })
    editor.dispatch(setDiagnostics(editor.state, diagnostics))
  }, [problems])

  useImperativeHandle(ref, () => ({
    goToLine(line) {
      view.current?.dispatch({ selection: { anchor: lineOf(view.current, line).to }, scrollIntoView: true })
      view.current?.focus()
    },
    openSearch() {
      if (view.current) openSearchPanel(view.current)
    },
  }))

  return <div ref={parent} className="yaml" data-editable={editable || undefined} />
}
