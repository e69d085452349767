import { useState } from 'react'
import { useDenial } from '../api/caller'
import { call, rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { AcceptToken } from '../components/AcceptToken'
import { LabelChips } from '../components/Chips'
import { NewToken, SecretNotice, type Issued } from '../components/NewToken'
import type { Token } from '../gen/muster/v1/admin_pb'
import { OperatorRole, Permission } from '../gen/muster/v1/types_pb'
import { enumLabel, type Status } from '../model/status'
import { Action } from '../ui/Action'
import { Badge } from '../ui/Badge'
import { DataTable, type Column } from '../ui/DataTable'
import { Select } from '../ui/fields'
import { useNow, useUrlState } from '../ui/hooks'
import { Loaded } from '../ui/Loaded'
import { Empty } from '../ui/Notice'
import { Page } from '../ui/Page'
import { PAGE_SIZE, Pager } from '../ui/Pager'
import { Time } from '../ui/Time'
import { toast } from '../ui/toast'

const HOUR_S = 3600
const DAY_S = 24 * HOUR_S

function tokenStatus({ revokedMs, expiresMs, overlapUntilMs }: Token, now: number): Status {
  if (revokedMs > 0n) return { label: 'revoked', tone: 'muted' }
  if (expiresMs > 0n && expiresMs <= now) return { label: 'expired', tone: 'warn' }
  return overlapUntilMs > now ? { label: 'rotating', tone: 'info' } : { label: 'valid', tone: 'ok' }
}

export default function TokensPage() {
  const denial = useDenial(Permission.MANAGE_TOKENS)
  const query = useApi(
    rpc.listTokens,
    { pageSize: PAGE_SIZE, pageToken: useUrlState().get('page') },
    { poll: POLL.slow, enabled: !denial },
  )
  const [issued, setIssued] = useState<Issued>()
  const now = useNow(POLL.normal)
  const columns: Column<Token>[] = [
    { header: 'Token', cell: ({ name }) => <strong>{name}</strong> },
    { header: 'Status', cell: (token) => <Badge {...tokenStatus(token, now)} /> },
    { header: 'Kind', cell: ({ kind }) => kind },
    {
      header: 'Role or labels',
      cell: ({ operatorRole, team, labels }) =>
        operatorRole === OperatorRole.UNSPECIFIED ? (
          <LabelChips labels={labels} />
        ) : (
          enumLabel(OperatorRole, operatorRole) + (team && `@${team}`)
        ),
    },
    { header: 'Accepted by', layout: 'wrap', cell: ({ acceptedBy }) => acceptedBy.join(', ') },
    { header: 'Created', cell: ({ createdMs }) => <Time ms={createdMs} /> },
    { header: 'By', cell: ({ createdBy }) => createdBy },
    { header: 'Expires', cell: ({ expiresMs }) => <Time ms={expiresMs} unset="never" /> },
    { header: 'Actions', layout: 'actions', cell: (token) => <TokenActions token={token} onSecret={setIssued} /> },
  ]

  return (
    <Page
      title="Tokens"
      description="Agent and enrolment tokens connect collectors. Operator tokens identify people and pipelines."
      actions={<NewToken onSecret={setIssued} />}
    >
      {issued && <SecretNotice issued={issued} onDone={() => setIssued(undefined)} />}
      <div className="card">
        {denial ? (
          <Empty title="You cannot view tokens">{denial}</Empty>
        ) : (
          <Loaded query={query}>
            {({ tokens, nextPageToken }) => (
              <>
                <DataTable
                  stack
                  label="Tokens"
                  rows={tokens}
                  columns={columns}
                  rowId={({ name, createdMs }) => `${name}/${createdMs}`}
                  empty={<Empty title="No tokens">Only root and the server's own user can connect without one.</Empty>}
                />
                <Pager next={nextPageToken} />
              </>
            )}
          </Loaded>
        )}
      </div>
    </Page>
  )
}

function TokenActions({ token, onSecret }: { token: Token; onSecret: (issued: Issued) => void }) {
  const { name, kind, revokedMs, acceptedBy } = token
  const disabledReason = revokedMs > 0n ? 'The token is revoked.' : undefined
  return (
    <div className="row end nowrap">
      {kind !== 'operator' && (
        <AcceptToken token={name} withdrawable={acceptedBy.length > 0} disabledReason={disabledReason} />
      )}
      <Action
        label="Rotate"
        title={`Rotate ${name}`}
        description="Gives the token a new secret."
        permission={Permission.MANAGE_TOKENS}
        disabledReason={disabledReason}
        run={async ({ value, idempotencyKey }) => {
          const { secret } = await call(rpc.rotateToken, { name, overlapS: BigInt(value('overlap')), idempotencyKey })
          onSecret({ name, secret })
          return undefined
        }}
      >
        {/* With no overlap, rotating your own token would sign you out before you could copy the new secret. */}
        <Select
          label="The old secret stops working"
          name="overlap"
          options={[
            [String(DAY_S), 'In 24 hours'],
            [String(7 * DAY_S), 'In 7 days'],
            [String(HOUR_S), 'In 1 hour'],
            ['300', 'In 5 minutes'],
          ]}
        />
      </Action>
      <Action
        label="Revoke"
        variant="danger"
        title={`Revoke ${name}`}
        description="Everything that uses this token loses access immediately. This cannot be undone."
        permission={Permission.MANAGE_TOKENS}
        disabledReason={disabledReason}
        run={async ({ idempotencyKey }) => {
          const { lastAdmin } = await call(rpc.revokeToken, { name, idempotencyKey })
          if (lastAdmin) toast('No valid admin token remains.', 'warn')
          return `Revoked ${name}.`
        }}
      />
    </div>
  )
}
