import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { CollectorErrors } from '../../components/CollectorErrors'
import { RolloutTable } from '../../components/RolloutTable'
import { plural, printable } from '../../model/format'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

const ERRORS_SHOWN = 5
const ROLLOUTS_SHOWN = 4
const OPEN_SHOWN = 20

/** The largest page, so that a halted rollout is not hidden behind newer ones. */
export const OPEN_ROLLOUTS = { openOnly: true, pageSize: 1000 }

export function Errors() {
  const errors = useApi(rpc.listErrors, { limit: ERRORS_SHOWN }, { poll: POLL.slow })
  return (
    <Card title="Most frequent errors" flush>
      <Loaded query={errors}>
        {({ groups, collectorErrors, notCollected = 0n }) => {
          const logged = collectorErrors.filter(({ warning }) => !warning)
          const unknown =
            notCollected > 0n && `Collectors' errors are not collected from ${plural(notCollected, 'agent')}`
          if (groups.length + logged.length === 0) return <Empty title={unknown || 'No agent reports an error'} />
          return (
            <>
              <ul className="list">
                {groups.map(({ error, exampleText, agents }) => (
                  <li key={error}>
                    <Link to={paths.agents({ error })}>
                      <code className="grow clamp" title={printable(exampleText)}>
                        {printable(exampleText)}
                      </code>
                      <span className="badge" data-tone="bad">
                        {plural(agents, 'agent')}
                      </span>
                    </Link>
                  </li>
                ))}
                {unknown && (
                  <li className="item muted">
                    <span>{unknown}</span>
                  </li>
                )}
              </ul>
              {logged.length > 0 && <CollectorErrors errors={logged} ofFleet />}
            </>
          )
        }}
      </Loaded>
    </Card>
  )
}

/** Open rollouts, or the latest ones when none is open. */
export function Rollouts() {
  const open = useApi(rpc.listRollouts, OPEN_ROLLOUTS)
  const idle = open.data?.rollouts.length === 0
  const recent = useApi(rpc.listRollouts, { pageSize: ROLLOUTS_SHOWN }, { enabled: idle })
  return (
    <Card title={idle ? 'Recent rollouts' : 'Open rollouts'} aside={<Link to="/rollouts">All rollouts</Link>} flush>
      <Loaded query={idle ? recent : open}>
        {({ rollouts }) => (
          <RolloutTable
            rollouts={rollouts.slice(0, OPEN_SHOWN)}
            empty={
              <Empty title="No rollouts yet">
                Preview a <Link to="/families">family</Link> to start one.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  )
}
