import { Code } from '@connectrpc/connect'
import { useQuery } from '@tanstack/react-query'
import { ShieldCheck } from 'lucide-react'
import { useState } from 'react'
import { verifyAudit } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import type { VerifyAuditResponse } from '../../gen/muster/v1/admin_pb'
import { count, plural, shortHash, sum } from '../../model/format'
import { Badge } from '../../ui/Badge'
import { Button } from '../../ui/Button'
import { DataTable, type Column } from '../../ui/DataTable'
import { download } from '../../ui/download'
import { Loaded } from '../../ui/Loaded'
import { Modal } from '../../ui/Modal'
import { Notice } from '../../ui/Notice'

const COLUMNS: Column<VerifyAuditResponse>[] = [
  { header: 'Group', cell: ({ group }) => group },
  { header: 'Entries', layout: 'number', cell: ({ entries }) => count(entries) },
  { header: 'Head', cell: ({ head }) => <code title={head}>{shortHash(head)}</code> },
  {
    header: 'Chain',
    layout: 'wrap',
    cell: ({ intact, problem }) => (intact ? <Badge tone="ok" label="intact" /> : problem),
  },
]

export function VerifyAudit() {
  const [open, setOpen] = useState(false)
  return (
    <>
      <Button onClick={() => setOpen(true)}>
        <ShieldCheck aria-hidden />
        Verify
      </Button>
      {open && <Verification onClose={() => setOpen(false)} />}
    </>
  )
}

/** Closing the dialog cancels the stream. */
function Verification({ onClose }: { onClose: () => void }) {
  const query = useQuery({
    queryKey: ['verification'],
    async queryFn({ signal }) {
      const chains = []
      try {
        for await (const chain of verifyAudit(signal)) chains.push(chain)
        return { chains, unread: undefined }
      } catch (error) {
        // The server names unreadable partitions after it has sent all other chains.
        if (chains.length === 0 || !hasCode(error, Code.Unavailable)) throw error
        return { chains, unread: errorMessage(error) }
      }
    },
    gcTime: 0,
    refetchOnWindowFocus: false,
  })
  const heads = query.data?.chains.map(({ group, entries, head, intact }) => ({
    group,
    entries: String(entries),
    head,
    intact,
  }))

  return (
    <Modal title="Verify the audit log" wide dismissable onClose={onClose}>
      <p className="muted">
        The server recomputes each group's hash chain. Keep the heads elsewhere to detect a chain that was rewritten as
        a whole.
      </p>
      <Loaded query={query}>
        {({ chains, unread }) => (
          <>
            {unread && (
              <Notice tone="warn" title="Some chains were not verified">
                {unread}
              </Notice>
            )}
            {chains.every(({ intact }) => intact) ? (
              <Notice tone="ok" title={unread ? 'The other chains are intact' : 'The audit log is intact'}>
                Verified {plural(sum(chains.map(({ entries }) => entries)), 'entry', 'entries')} in{' '}
                {plural(chains.length, 'chain')}.
              </Notice>
            ) : (
              <Notice tone="bad" title="The audit log was changed or damaged" />
            )}
            <div className="card">
              <DataTable label="Hash chains" rows={chains} columns={COLUMNS} rowId={({ group }) => group} />
            </div>
          </>
        )}
      </Loaded>
      <div className="row end">
        {heads && (
          <Button onClick={() => download('audit-heads.json', 'application/json', [JSON.stringify(heads, null, 2)])}>
            Download heads
          </Button>
        )}
        <Button onClick={onClose}>Close</Button>
      </div>
    </Modal>
  )
}
