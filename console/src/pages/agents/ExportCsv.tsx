import { useMutation } from '@tanstack/react-query'
import { Download } from 'lucide-react'
import { useEffect, useRef, useState } from 'react'
import { errorMessage } from '../../api/errors'
import { csvLine } from '../../model/csv'
import { count, plural } from '../../model/format'
import { Button } from '../../ui/Button'
import { download } from '../../ui/download'
import { toast } from '../../ui/toast'
import { UID_COLUMN, type AgentColumn } from './columns'
import { fetchRows, type RowsRequest } from './fetchRows'

const ROWS_MAX = 100_000
const PAGE_SIZE = 1000

interface Props {
  request: RowsRequest
  columns: AgentColumn[]
  total: bigint
}

function blocker(total: bigint): string | undefined {
  if (total === 0n) return 'There are no agents to export.'
  return total > ROWS_MAX ? `An export holds at most ${count(ROWS_MAX)} agents. Narrow the filter.` : undefined
}

export function ExportCsv({ request, columns, total }: Props) {
  const [exported, setExported] = useState(0)
  const abort = useRef<AbortController>(undefined)
  useEffect(() => () => abort.current?.abort(), [])

  const run = useMutation({
    async mutationFn() {
      const { signal } = (abort.current = new AbortController())
      const fields = [...new Set([...columns, UID_COLUMN])]
      const lines: string[] = []
      let pageToken = ''
      do {
        setExported(lines.length)
        const page = await fetchRows(request, { pageSize: PAGE_SIZE, pageToken }, signal)
        if (page.unreadable.length > 0)
          throw new Error('Some partitions cannot be read, so the export would be incomplete.')
        lines.push(...page.agents.map((agent) => csvLine(fields.map(({ text }) => text(agent)))))
        pageToken = page.nextPageToken
      } while (pageToken && lines.length < ROWS_MAX)
      download('agents.csv', 'text/csv', [
        csvLine(fields.map(({ header, csvHeader }) => csvHeader ?? header)),
        ...lines,
      ])
      toast(
        `Exported ${plural(lines.length, 'agent')}${pageToken ? ', which is the limit' : ''}.`,
        pageToken ? 'warn' : 'ok',
      )
    },
    onError(error) {
      if (!abort.current?.signal.aborted) toast(errorMessage(error), 'bad')
    },
  })

  if (run.isPending) return <Button onClick={() => abort.current?.abort()}>Cancel export ({count(exported)})</Button>
  return (
    <Button disabledReason={blocker(total)} onClick={() => run.mutate()}>
      <Download aria-hidden />
      Export CSV
    </Button>
  )
}
