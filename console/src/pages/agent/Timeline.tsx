import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { AuditLink } from '../../components/links'
import { capitalize, printable, timestamp } from '../../model/format'
import { transitionTone } from '../../model/status'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'

export function Timeline({ uid }: { uid: string }) {
  const query = useApi(rpc.agentHistory, { uid, limit: PAGE_SIZE, pageToken: useUrlState().get('page') })
  return (
    <Card title="Timeline" aside={<AuditLink object={`agent/${uid}`} />} flush>
      <Loaded query={query}>
        {({ transitions, nextPageToken }) => (
          <>
            {transitions.length === 0 && <Empty title="No history is retained for this agent" />}
            <ol className="timeline">
              {transitions.map(({ atMs, kind, from, to, detail, author, gained, lost }, index) => (
                <li key={index} data-tone={transitionTone(kind)}>
                  <span className="muted">{timestamp(atMs)}</span>
                  <div>
                    <strong>{capitalize(kind)}</strong>
                    <span className="muted">
                      {to && to !== kind && `: ${to}`}
                      {from && ` (was ${from})`}
                      {author && `, by ${printable(author)}`}
                    </span>
                    {gained.length > 0 && <div>Gained {printable(gained.join(', '))}</div>}
                    {lost.length > 0 && <div>Lost {printable(lost.join(', '))}</div>}
                    {detail && <code className="block muted">{printable(detail)}</code>}
                  </div>
                </li>
              ))}
            </ol>
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
