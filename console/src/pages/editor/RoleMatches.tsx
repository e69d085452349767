import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { POLL, useApi } from '../../api/query'
import { plural } from '../../model/format'
import { paths } from '../../paths'
import { Card } from '../../ui/Page'

/** The most roles that a family can have. */
export const ROLES_MAX = 32

export function RoleMatches({ roles }: { roles: { name: string; selector: string }[] }) {
  if (roles.length === 0) return null
  return (
    <Card title="Matching agents" flush>
      <ul className="list">
        {roles.slice(0, ROLES_MAX).map(({ name, selector }, index) => (
          <RoleMatch key={index} name={name} selector={selector} />
        ))}
      </ul>
    </Card>
  )
}

function RoleMatch({ name, selector }: { name: string; selector: string }) {
  const { data, error } = useApi(
    rpc.listAgents,
    { selector, pageSize: 1 },
    { poll: POLL.slow, enabled: selector !== '' },
  )
  return (
    <li className="item">
      <div className="grow">
        <div className="row between">
          <strong>{name}</strong>
          {data && <Link to={paths.agents({ selector })}>{plural(data.total, 'agent')}</Link>}
        </div>
        <code className="block muted">{error ? errorMessage(error) : selector || 'No selector'}</code>
      </div>
    </li>
  )
}
