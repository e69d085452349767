import { useParams } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, isLarge, POLL, useApi } from '../../api/query'
import { AuditLink, FamilyLink, RolloutLink } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import type { Tenant, TenantDetail, TenantVersion } from '../../gen/muster/v1/tenants_pb'
import { printable, revision, timestamp } from '../../model/format'
import { tenantStatus } from '../../model/status'
import { isChanging, versionStatus } from '../../model/tenant'
import { Badge } from '../../ui/Badge'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Notice } from '../../ui/Notice'
import { Card, Facts, Page } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { TenantActions } from './actions'
import { AddStep } from './AddStep'
import { Balance, Steps } from './TenantPipeline'

const poll = (detail?: TenantDetail) =>
  detail?.tenant && isChanging(detail.tenant) && !isLarge(detail.agents) ? POLL.live : fleetPoll(detail?.agents)

export default function TenantPage() {
  const { name = '' } = useParams()
  const query = useApi(rpc.getTenant, { name }, { poll })
  const tenant = query.data?.tenant
  return (
    <Page
      title={name}
      parent={{ label: 'Tenants', to: '/tenants' }}
      status={tenant && <Badge {...tenantStatus(tenant)} />}
      actions={
        tenant && (
          <>
            <TenantActions tenant={tenant} />
            {!tenant.source && <AddStep tenant={tenant} steps={query.data?.steps ?? []} />}
          </>
        )
      }
    >
      <Loaded query={query}>
        {(detail) =>
          tenant && (
            <>
              <Notice tone={tenantStatus(tenant).tone}>{`${tenant.summary}.`}</Notice>
              <Unreadable partitions={detail.unreadable} />
              <Steps tenant={tenant} detail={detail} />
              <div className="with-aside wide">
                <div className="stack">
                  <Balance detail={detail} />
                  {detail.versions.length > 0 && <Versions tenant={tenant} versions={detail.versions} />}
                </div>
                <Details tenant={tenant} />
              </div>
            </>
          )
        }
      </Loaded>
    </Page>
  )
}

function Versions({ tenant, versions }: { tenant: Tenant; versions: TenantVersion[] }) {
  const badge = ({ number }: TenantVersion) => {
    const status = versionStatus(number, tenant)
    return status && <Badge {...status} />
  }
  return (
    <Card title="Versions" flush>
      <LongTable
        label="Versions"
        rows={versions}
        rowId={({ number }) => String(number)}
        columns={[
          { header: 'Version', cell: ({ number }) => revision(number) },
          { header: 'Status', cell: badge },
          { header: 'Steps', layout: 'wrap', cell: ({ steps }) => steps.join(', ') || 'none' },
          { header: 'Author', cell: ({ author }) => author },
          { header: 'Stored', cell: ({ createdMs }) => <Time ms={createdMs} /> },
          { header: 'Note', layout: 'wrap', cell: ({ note }) => printable(note) },
        ]}
      />
    </Card>
  )
}

function Details({ tenant: { name, team, family, namespaces, paths, leavesMs, rollout, source } }: { tenant: Tenant }) {
  return (
    <Card title="Details" aside={<AuditLink object={`tenant/${name}`} />}>
      <Facts
        facts={{
          Team: team,
          Family: <FamilyLink name={family} />,
          Namespaces: namespaces.join(', '),
          Paths: paths.join(', '),
          'Change leaves': leavesMs > 0n && timestamp(leavesMs),
          Rollout: rollout && <RolloutLink id={rollout} family={family} />,
          'Git source': source && `${source}. Change the steps in its repository.`,
        }}
      />
    </Card>
  )
}
