import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { FamilyLink } from '../../components/links'
import type { Tenant } from '../../gen/muster/v1/tenants_pb'
import { tenantStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'

const COLUMNS: Column<Tenant>[] = [
  { header: 'Tenant', cell: ({ name }) => <Link to={paths.tenant(name)}>{name}</Link> },
  { header: 'Status', cell: (tenant) => <Badge {...tenantStatus(tenant)} /> },
  { header: 'Team', cell: ({ team }) => team },
  { header: 'Family', cell: ({ family }) => <FamilyLink name={family} /> },
  { header: 'Grant', layout: 'wrap', cell: (tenant) => [...tenant.namespaces, ...tenant.paths].join(', ') },
  { header: 'Summary', layout: 'wrap', cell: ({ summary }) => <Message text={summary} /> },
]

export default function TenantsPage() {
  const query = useApi(rpc.listTenants, {})
  return (
    <Page title="Tenants" description="A tenant is what one team does with its own records on shared collectors.">
      <div className="card">
        <Loaded query={query}>
          {({ tenants, limited }) => (
            <LongTable
              label="Tenants"
              rows={tenants}
              columns={COLUMNS}
              rowId={({ name, team, family }) => `${name} ${team} ${family}`}
              empty={
                <Empty title={limited ? 'Your team has no grant' : 'No grants'}>
                  The owner of a family grants a team its namespaces in a role, and rolls that out:{' '}
                  <code>{'tenants: {grants: {orders: {namespaces: [orders]}}}'}</code>
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}
