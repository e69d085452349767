import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { RolloutLink } from '../../components/links'
import type { Secret } from '../../gen/muster/v1/secrets_pb'
import { count, revision } from '../../model/format'
import { secretKey } from '../../model/secret'
import { paths } from '../../paths'
import type { Column } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { NewSecret } from './actions'

const COLUMNS: Column<Secret>[] = [
  { header: 'Secret', cell: ({ name }) => <Link to={paths.secret(name)}>{name}</Link> },
  { header: 'Team', cell: ({ owner, shared }) => (shared ? 'every team' : owner) },
  { header: 'Hosts', layout: 'wrap', cell: ({ hosts }) => hosts.join(', ') },
  { header: 'Current', cell: ({ current }) => revision(current) },
  { header: 'Latest', cell: ({ latest }) => revision(latest) },
  { header: 'Families', cell: ({ families }) => count(families.length) },
  { header: 'Rollout', cell: ({ name, rollout }) => rollout && <RolloutLink id={rollout} family={secretKey(name)} /> },
]

export default function SecretsPage() {
  const query = useApi(rpc.listSecrets, {})
  return (
    <Page
      title="Secrets"
      description="A secret is a backend's key. One rollout replaces it in every family that uses it."
      actions={<NewSecret taken={query.data?.secrets.map(({ name }) => name) ?? []} />}
    >
      <div className="card">
        <Loaded query={query}>
          {({ secrets }) => (
            <LongTable
              label="Secrets"
              rows={secrets}
              columns={COLUMNS}
              rowId={({ name }) => name}
              empty={<Empty title="No secrets">A config uses one as {'${secret:NAME}'}.</Empty>}
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}
