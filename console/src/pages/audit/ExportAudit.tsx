import { Code } from '@connectrpc/connect'
import { useEffect, useRef, type RefObject } from 'react'
import { exportAudit } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import { exportLine } from '../../model/audit'
import { count, parseUtc, plural } from '../../model/format'
import { Action, type Submission } from '../../ui/Action'
import { download } from '../../ui/download'
import { TextField } from '../../ui/fields'

/** The browser holds the whole file in memory. */
const ENTRIES_MAX = 500_000

export function ExportAudit({ since, until }: { since: string; until: string }) {
  const abort = useRef<AbortController>(undefined)

  async function run({ value }: Submission) {
    const controller = (abort.current = new AbortController())
    const range = { sinceMs: parseUtc(value('since')), untilMs: parseUtc(value('until')) }
    const lines: string[] = []
    try {
      for await (const entry of exportAudit(range, controller.signal)) {
        if (lines.push(exportLine(entry)) <= ENTRIES_MAX) continue
        controller.abort()
        throw new Error(
          `This range has more than ${count(ENTRIES_MAX)} events. Narrow it, or use \`muster audit export\`.`,
        )
      }
    } catch (error) {
      if (!hasCode(error, Code.Unavailable)) throw error
      throw new Error(`The export would be incomplete, so nothing was saved. ${errorMessage(error)}`, { cause: error })
    }
    download('audit.jsonl', 'application/octet-stream', lines)
    return `Exported ${plural(lines.length, 'event')}.`
  }

  return (
    <Action
      label="Export"
      command="export"
      title="Export the audit log"
      description={
        <>
          The file has every event in the range, whatever the other filters are, because a hash chain with gaps proves
          nothing. Verify it offline with <code>muster audit check audit.jsonl</code>.
        </>
      }
      run={run}
    >
      <CancelOnClose abort={abort} />
      <TextField
        label="From (UTC)"
        name="since"
        type="datetime-local"
        defaultValue={since}
        hint="Leave empty to start at the first event."
        autoFocus
      />
      <TextField
        label="Until (UTC)"
        name="until"
        type="datetime-local"
        defaultValue={until}
        hint="Leave empty to end at the last event."
      />
    </Action>
  )
}

function CancelOnClose({ abort }: { abort: RefObject<AbortController | undefined> }) {
  useEffect(() => () => abort.current?.abort(), [abort])
  return null
}
