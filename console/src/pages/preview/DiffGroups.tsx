import { useState } from 'react'
import { AgentLinks } from '../../components/AgentLinks'
import { ConfigChanges } from '../../components/ConfigChanges'
import type { DiffGroup, PreviewResponse } from '../../gen/muster/v1/families_pb'
import { plural } from '../../model/format'
import { withExamples } from '../../model/plan'
import { mergeRoles } from '../../model/preview'
import { Badge } from '../../ui/Badge'
import { Button } from '../../ui/Button'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

/** More would push the effects and warnings far down. */
const GROUPS_FIRST = 3
const GROUPS_STEP = 10

export function DiffGroups({ preview: { groups: all, truncated } }: { preview: PreviewResponse }) {
  const groups = truncated ? all : mergeRoles(all)
  const [shown, setShown] = useState(GROUPS_FIRST)
  return (
    <Card title="Config changes" aside="Agents with the same diff are grouped" flush>
      {truncated && (
        <Empty title="The diffs were too large to store">Compare the revisions on the family's Changes tab.</Empty>
      )}
      {groups.length === 0 && !truncated && <Empty title="No agent would receive a config" />}
      {groups.slice(0, shown).map((group, index) => (
        <Group key={index} group={group} withDiff={!truncated} />
      ))}
      {groups.length > shown && (
        <div className="pager">
          <Button onClick={() => setShown(shown + GROUPS_STEP)}>
            Show more ({plural(groups.length - shown, 'group')} left)
          </Button>
        </div>
      )}
    </Card>
  )
}

function Group({ group, withDiff }: { group: DiffGroup; withDiff: boolean }) {
  const title = `${plural(group.agents, 'agent')} in ${group.role.includes(', ') ? 'roles' : 'role'} ${group.role}`
  return (
    <div className="diff-group">
      <div className="row">
        <h3>{title}</h3>
        {group.unchanged ? (
          <Badge tone="muted" label="unchanged" />
        ) : (
          <span className="muted">Compared with: {group.against}</span>
        )}
        <span className="grow" />
        <AgentLinks uids={group.examples} />
      </div>
      {group.rows > 0n && (
        <small>
          Variables from{' '}
          {withExamples(
            group.rows,
            'row',
            group.rowExamples.map((key) => key || 'default'),
          )}
        </small>
      )}
      {withDiff && !group.unchanged && <ConfigChanges label={`Changes for ${title}`} changes={group.changes} />}
    </div>
  )
}
