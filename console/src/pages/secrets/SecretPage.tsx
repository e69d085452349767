import { Link, useParams } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { FamilyLink, Owner } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import { usePreview } from '../../components/usePreview'
import { useReadsFamily } from '../../components/useReadsFamily'
import type { Secret, SecretDetail, SecretVersion } from '../../gen/muster/v1/secrets_pb'
import { count, plural, revision } from '../../model/format'
import { secretKey } from '../../model/secret'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { Button } from '../../ui/Button'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Empty } from '../../ui/Notice'
import { Card, Facts, Page } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { LastRollout } from '../overlays/LastRollout'
import { ChangeScope, NewVersion, Retire } from './actions'

export default function SecretPage() {
  const { name = '' } = useParams()
  const query = useApi(rpc.getSecret, { name })
  const secret = query.data?.secret
  const isOwn = useReadsFamily(secretKey(name))
  const last = useApi(rpc.listRollouts, { family: secretKey(name), pageSize: 1 }, { enabled: isOwn }).data?.rollouts[0]

  return (
    <Page
      title={name}
      parent={{ label: 'Secrets', to: '/secrets' }}
      actions={secret && isOwn && <Actions secret={secret} />}
    >
      <Loaded query={query}>
        {(detail) =>
          secret && (
            <div className="with-aside">
              <div className="stack">
                <Unreadable partitions={detail.unreadable} />
                <Versions secret={secret} versions={detail.versions} isOwn={isOwn} />
                <Behind detail={detail} />
                {last && <LastRollout id={last.id} />}
              </div>
              <Scope secret={secret} />
            </div>
          )
        }
      </Loaded>
    </Page>
  )
}

function Actions({ secret }: { secret: Secret }) {
  const preview = usePreview()
  const unused = secret.families.length === 0 ? 'No family uses the secret.' : undefined
  return (
    <>
      <ChangeScope secret={secret} />
      <NewVersion secret={secret} />
      <Button
        variant="primary"
        disabledReason={unused ?? preview.busyReason}
        onClick={() => preview.open({ family: secretKey(secret.name), revision: secret.latest })}
      >
        Preview {revision(secret.latest)}
      </Button>
    </>
  )
}

function State({
  version: { number, retired },
  secret: { current, target },
}: {
  version: SecretVersion
  secret: Secret
}) {
  if (retired) return <Badge tone="muted" label="retired" />
  if (number === current) return <Badge tone="ok" label="current" />
  if (number === target) return <Badge tone="warn" label="rolling out" />
  return number > current ? <Badge tone="warn" label="not rolled out" /> : <Badge tone="muted" label="replaced" />
}

function Versions({ secret, versions, isOwn }: { secret: Secret; versions: SecretVersion[]; isOwn: boolean }) {
  return (
    <Card title="Versions" flush>
      <LongTable
        label="Versions"
        rows={versions}
        rowId={({ number }) => String(number)}
        columns={[
          { header: 'Version', cell: ({ number }) => revision(number) },
          { header: 'State', cell: (version) => <State version={version} secret={secret} /> },
          { header: 'Connected', cell: ({ connected }) => count(connected) },
          { header: 'Away', cell: ({ away }) => count(away) },
          { header: 'Author', cell: ({ author }) => author },
          { header: 'Stored', cell: ({ createdMs }) => <Time ms={createdMs} /> },
          { header: 'Note', layout: 'wrap', cell: ({ note }) => note },
          {
            header: 'Actions',
            layout: 'actions',
            cell: (version) => isOwn && !version.retired && <Retire name={secret.name} version={version} />,
          },
        ]}
      />
    </Card>
  )
}

function Behind({ detail: { secret, behind, behindTotal } }: { detail: SecretDetail }) {
  const title = `Agents without ${revision(secret?.target ?? 0n)}`
  return (
    <Card title={title} aside={plural(behindTotal, 'agent')} flush>
      <LongTable
        label={title}
        rows={behind}
        rowId={({ uid }) => uid}
        empty={<Empty title="No agent holds another version" />}
        columns={[
          { header: 'Agent', cell: ({ uid, name }) => <Link to={paths.agent(uid)}>{name || uid}</Link> },
          { header: 'Role', cell: ({ family, role }) => <Owner family={family} role={role} /> },
          { header: 'Version', cell: ({ version }) => (version > 0n ? revision(version) : 'not confirmed') },
          { header: 'Connection', cell: ({ connected }) => (connected ? 'connected' : 'away') },
        ]}
      />
    </Card>
  )
}

function Scope({ secret: { name, hosts, owner, shared, families } }: { secret: Secret }) {
  return (
    <div className="stack">
      <Card title="Details">
        <Facts
          facts={{
            Reference: <code>{`\${secret:${name}}`}</code>,
            Hosts: hosts.join(', '),
            Team: shared ? 'every team' : owner || 'none',
          }}
        />
      </Card>
      <Card title="Used by" aside={count(families.length)} flush>
        <LongTable
          label="Used by"
          rows={families}
          rowId={(family) => family}
          empty={<Empty title="No family" />}
          columns={[{ header: 'Family', layout: 'wrap', cell: (family) => <FamilyLink name={family} /> }]}
        />
      </Card>
    </div>
  )
}
