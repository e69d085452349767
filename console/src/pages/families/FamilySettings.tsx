import { useNavigate } from 'react-router'
import { call, rpc } from '../../api/client'
import { AuditLink } from '../../components/links'
import type { Family } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { plural } from '../../model/format'
import { Action } from '../../ui/Action'
import { TextField } from '../../ui/fields'
import { Card, Facts } from '../../ui/Page'

export function FamilySettings({ family }: { family: Family }) {
  const navigate = useNavigate()
  const { name } = family
  const blocker = family.source
    ? `The source ${family.source} owns this family.`
    : family.rollout
      ? `Rollout ${family.rollout} is open.`
      : undefined
  const reason = <TextField label="Reason" name="reason" required autoFocus />
  return (
    <>
      <Card title="Settings" aside={<AuditLink object={`family/${name}`} />}>
        <Facts
          facts={{
            Team: family.owner,
            'Managed by': family.source ? `Git source ${family.source}` : 'API and console',
            Precedence: `${family.precedence}${family.tied > 0n ? `, tied with another family for ${plural(family.tied, 'agent')}` : ''}`,
            Approvals: String(family.approvals),
            'Owner change': family.ownerChange,
            Drift: family.driftPolicy,
            Versions: family.versionPolicy || 'any',
            'Missing components': family.missingComponents,
          }}
        />
      </Card>
      <Card title="Deactivate or delete">
        <p className="muted">Both end the family's pins and leave its agents running their last config.</p>
        <div className="row">
          <Action
            label="Approve deletion"
            title={`Approve deleting or deactivating ${name}`}
            description="The approval lasts 24 hours, or until the family gets a new revision."
            permission={Permission.APPROVE}
            run={async ({ value, idempotencyKey }) => {
              const { approvers, needed } = await call(rpc.approveDeletion, {
                family: name,
                reason: value('reason'),
                idempotencyKey,
              })
              return `The deletion has ${approvers.length} of ${needed} approvals.`
            }}
          >
            {reason}
          </Action>
          <Action
            label="Deactivate"
            variant="danger"
            title={`Deactivate ${name}`}
            description="Clears the stable revision, so the family claims no agents. A rollout reactivates it."
            permission={Permission.EDIT}
            disabledReason={blocker ?? (family.stable === 0n ? 'The family has no stable revision.' : undefined)}
            run={async ({ value, idempotencyKey }) => {
              await call(rpc.deactivateFamily, { name, reason: value('reason'), idempotencyKey })
              return `Deactivated ${name}.`
            }}
          >
            {reason}
          </Action>
          <Action
            label="Delete"
            variant="danger"
            title={`Delete ${name}`}
            description="Removes the family and all its revisions. This cannot be undone."
            permission={Permission.EDIT}
            disabledReason={blocker}
            run={async ({ value, idempotencyKey }) => {
              await call(rpc.deleteFamily, { name, reason: value('reason'), idempotencyKey })
              await navigate('/families')
              return `Deleted ${name}.`
            }}
          >
            {reason}
          </Action>
        </div>
      </Card>
    </>
  )
}
