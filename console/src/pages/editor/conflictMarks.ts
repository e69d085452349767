import { StateField, type EditorState } from '@codemirror/state'
import { Decoration, EditorView, WidgetType } from '@codemirror/view'
import { findConflicts, resolution, type Conflict, type Side } from '../../model/merge'

const CHOICES: [Side, string][] = [
  ['mine', 'Keep mine'],
  ['theirs', 'Take theirs'],
  ['both', 'Keep both'],
]

function resolve(view: EditorView, conflict: Conflict, side: Side) {
  const { doc } = view.state
  const from = doc.line(conflict.start).from
  const to = Math.min(doc.line(conflict.end).to + 1, doc.length)
  const lines = resolution(doc.toString(), conflict, side).map((line) => `${line}\n`)
  view.dispatch({ changes: { from, to, insert: lines.join('') }, selection: { anchor: from } })
  view.focus()
}

class Choices extends WidgetType {
  constructor(private readonly conflict: Conflict) {
    super()
  }

  eq({ conflict: { start, middle, end } }: Choices) {
    return start === this.conflict.start && middle === this.conflict.middle && end === this.conflict.end
  }

  toDOM(view: EditorView) {
    const bar = Object.assign(document.createElement('div'), { className: 'row conflict-choices' })
    for (const [side, textContent] of CHOICES) {
      const button = Object.assign(document.createElement('button'), {
        type: 'button',
        className: 'button',
        textContent,
      })
      button.addEventListener('click', () => resolve(view, this.conflict, side))
      bar.append(button)
    }
    return bar
  }
}

function decorate({ doc }: EditorState) {
  const marks = findConflicts(doc.toString()).flatMap((conflict) => {
    const { start, middle, end } = conflict
    const lines = Array.from({ length: end - start + 1 }, (_, index) => start + index)
    return [
      Decoration.widget({ widget: new Choices(conflict), block: true, side: -1 }).range(doc.line(start).from),
      ...lines.map((line) =>
        Decoration.line({ class: line < middle ? 'conflict-mine' : 'conflict-theirs' }).range(doc.line(line).from),
      ),
    ]
  })
  return Decoration.set(marks, true)
}

/** Tints both sides of each merge conflict, and puts the buttons that resolve it above it. */
export const conflictMarks = StateField.define({
  create: decorate,
  update: (marks, { docChanged, state }) => (docChanged ? decorate(state) : marks),
  provide: (field) => EditorView.decorations.from(field),
})
