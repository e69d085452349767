import { capitalize, count } from '../../model/format'
import { Message } from '../../ui/Message'
import { ToneIcon } from '../../ui/Notice'
import type { Validation } from './validate'

const PROBLEMS_SHOWN = 50

interface Props extends Pick<Validation, 'problems' | 'notChecked'> {
  /** The line at which the open view shows a line of the manifest, if it does. */
  shownLine?: (line: number) => number | undefined
  onSelect: (line: number) => void
}

export function ValidationList({ problems, notChecked, shownLine = (line) => line, onSelect }: Props) {
  const place = (line?: number) => (line ? `Line ${line}` : 'Show in the manifest')
  return (
    <ul className="list" aria-live="polite">
      {problems.length === 0 && (
        <li className="item">
          <ToneIcon tone="ok" />
          No problems found{notChecked.length > 0 && ' in what was checked'}
        </li>
      )}
      {problems.slice(0, PROBLEMS_SHOWN).map(({ severity, isNote, message, line }, index) => (
        <li key={index} className="item">
          <ToneIcon tone={severity === 'error' ? 'bad' : isNote ? 'muted' : 'warn'} />
          <span className="grow prewrap">
            <span className="sr-only">{severity}: </span>
            {line !== undefined && (
              <button type="button" className="link" onClick={() => onSelect(line)}>
                {place(shownLine(line))}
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
      {notChecked.length > 0 && (
        <li className="item">
          <ToneIcon tone="muted" />
          <div className="grow">
            <strong>Not checked</strong>
            {notChecked.map((text) => (
              <p key={text} className="muted">
                <Message text={capitalize(text)} />
              </p>
            ))}
          </div>
        </li>
      )}
    </ul>
  )
}
