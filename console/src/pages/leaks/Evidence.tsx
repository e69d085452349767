import { useReadsFleet } from '../../api/caller'
import { call, exportPeriodCertificate, rpc } from '../../api/client'
import type { LeakGap, LeakPeriod } from '../../gen/muster/v1/leaks_pb'
import { CertificateFormat } from '../../gen/muster/v1/proof_pb'
import { capitalize, duration, timestamp } from '../../model/format'
import type { Period } from '../../model/leaks'
import { protectionStatus } from '../../model/status'
import type { Column } from '../../ui/DataTable'
import { LongTable } from '../../ui/LongTable'
import { Card } from '../../ui/Page'
import { Save } from '../../ui/Save'

const NAMED_MAX = 3

/** The certificate covers the whole fleet, so a team's role has none. */
export function CertificateFiles({ overlay, period }: { overlay: string; period: Period }) {
  const load = (format: CertificateFormat) => () =>
    exportPeriodCertificate({ overlay, format, withVerdict: true, withAudit: true, ...period })
  return (
    useReadsFleet() && (
      <>
        <Save label="Certificate" name={`${overlay}.html`} load={load(CertificateFormat.HTML)} />
        <Save label="Signed JSON" name={`${overlay}.json`} load={load(CertificateFormat.JSON)} />
        <Save
          label="Public key"
          name="signing-key.pem"
          load={async () => [(await call(rpc.getSigningKey, {})).publicKeyPem]}
        />
      </>
    )
  )
}

function places(gaps: LeakGap[]): string {
  const names = gaps.map(({ family, region }) =>
    region ? `region ${region}` : family === '*' ? 'any family' : family || 'no family',
  )
  return names.slice(0, NAMED_MAX).join(', ') + (names.length > NAMED_MAX ? ' and more' : '')
}

export function Gaps({ overlay, period: { causes, gaps } }: { overlay: string; period: LeakPeriod }) {
  const columns: Column<LeakGap>[] = [
    { header: 'Cause', layout: 'wrap', cell: ({ detail }) => capitalize(detail) },
    { header: 'Verdict', cell: ({ protection }) => protectionStatus(protection).label },
    { header: 'Where', layout: 'wrap', cell: ({ cause }) => places(gaps.filter((gap) => gap.cause === cause)) || '–' },
    { header: 'Agent time', layout: 'number', cell: ({ agentMs }) => (agentMs > 0n ? duration(agentMs) : 'unknown') },
    { header: 'First', cell: ({ fromMs }) => timestamp(fromMs) },
    { header: 'Last', cell: ({ toMs }) => timestamp(toMs) },
  ]
  return (
    causes.length > 0 && (
      <Card title="Gaps" flush>
        <LongTable label={`Gaps of ${overlay}`} rows={causes} rowId={({ name }) => name} columns={columns} />
      </Card>
    )
  )
}
