import { call, rpc } from '../api/client'
import { useApi } from '../api/query'
import type { ClusterGateway, ClusterGroup, ClusterNode, ClusterRegion } from '../gen/muster/v1/cluster_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { holdTitle, nodeStatuses } from '../model/cluster'
import { capitalize, count, duration, timestamp } from '../model/format'
import type { Status } from '../model/status'
import { Action } from '../ui/Action'
import { Badge, Dot } from '../ui/Badge'
import { DataTable, type Column } from '../ui/DataTable'
import { Select, TextField } from '../ui/fields'
import { Loaded } from '../ui/Loaded'
import { Notice } from '../ui/Notice'
import { Card, Page } from '../ui/Page'

const HOUR_MS = 3_600_000
/** The server's limit is 7 days. */
const HOLD_HOURS = [1, 2, 4, 8, 24, 72, 168]

function groupStatus({ leader, differs, disputed, votersAfter, replicas }: ClusterGroup): Status {
  if (leader === 0n) return { label: 'no leader', tone: 'bad' }
  if (differs.length > 0 || disputed.length > 0)
    return { label: `replicas differ on node ${[...differs, ...disputed].join(', ')}`, tone: 'bad' }
  if (votersAfter.length > 0) return { label: 'changing voters', tone: 'info' }
  return replicas.every(({ answers }) => answers)
    ? { label: 'healthy', tone: 'ok' }
    : { label: 'degraded', tone: 'warn' }
}

function regionStatus({ partitions, availablePartitions }: ClusterRegion): Status {
  if (availablePartitions === partitions) return { label: 'available', tone: 'ok' }
  if (availablePartitions === 0) return { label: 'unavailable', tone: 'bad' }
  return { label: `${availablePartitions} of ${partitions} partitions available`, tone: 'warn' }
}

function AbandonRegion({ region }: { region: string }) {
  return (
    <Action
      label="Abandon"
      variant="danger"
      title={`Abandon region ${region}`}
      description="Permanently discards the records and audit entries of all its agents, and removes its unreachable nodes. Do this only if the region is lost for good."
      permission={Permission.MANAGE_CLUSTER}
      run={async ({ value }) => {
        if (value('region') !== region) throw new Error(`Enter ${region} to confirm.`)
        const { haltedRollouts } = await call(rpc.abandonRegion, { region, reason: value('reason') })
        const halted = haltedRollouts.map((id) => ` Rollout ${id} has no canary left and is halted.`).join('')
        return `Abandoned ${region}.${halted} Next, run muster cluster apply.`
      }}
    >
      <TextField label="Name of the region" name="region" required autoFocus />
      <TextField label="Reason" name="reason" />
    </Action>
  )
}

function HoldRepair() {
  return (
    <Action
      label="Hold repair"
      title="Hold automatic repair"
      description="Meanwhile a dead node keeps its replicas, and a node with an empty disk waits to join. This replaces any current hold."
      permission={Permission.MANAGE_CLUSTER}
      run={async ({ value }) => {
        const durationMs = BigInt(value('duration'))
        await call(rpc.holdRepair, { durationMs, reason: value('reason') })
        return `Held repair for ${duration(durationMs)}.`
      }}
    >
      <TextField label="Reason" name="reason" required autoFocus />
      <Select
        label="Duration"
        name="duration"
        options={HOLD_HOURS.map((hours) => [String(hours * HOUR_MS), duration(hours * HOUR_MS)])}
        defaultValue={2 * HOUR_MS}
      />
    </Action>
  )
}

function ResumeRepair() {
  return (
    <Action
      label="Resume repair"
      title="Resume automatic repair"
      description="The replicas of lost nodes move to spare nodes, and a node with an empty disk joins again."
      permission={Permission.MANAGE_CLUSTER}
      run={async () => {
        await call(rpc.holdRepair, { durationMs: 0n })
        return 'Resumed repair.'
      }}
    />
  )
}

/** The copies of the region's least replicated partition, which a small cluster keeps below the replication factor. */
function copies({ name, replicationFactor }: ClusterRegion, groups: ClusterGroup[]): string {
  const counts = groups.filter(({ region }) => region === name).map(({ replicas }) => replicas.length)
  if (counts.length === 0) return '–'
  const fewest = Math.min(...counts)
  return fewest < replicationFactor ? `${fewest} (${replicationFactor} with enough nodes)` : String(fewest)
}

const regionColumns = (groups: ClusterGroup[]): Column<ClusterRegion>[] => [
  { header: 'Region', cell: ({ name }) => <strong>{name}</strong> },
  { header: 'Status', cell: (region) => <Badge {...regionStatus(region)} /> },
  { header: 'Partitions', layout: 'number', cell: ({ partitions }) => partitions },
  { header: 'Copies', layout: 'number', cell: (region) => copies(region, groups) },
  {
    header: 'Actions',
    layout: 'actions',
    cell: ({ name, partitionsWithoutQuorum }) => partitionsWithoutQuorum > 0 && <AbandonRegion region={name} />,
  },
]

const NODE_COLUMNS: Column<ClusterNode>[] = [
  { header: 'Node', cell: ({ id }) => <strong>{String(id)}</strong> },
  {
    header: 'Status',
    cell: (node) => (
      <span className="row">
        {nodeStatuses(node).map((status) => (
          <Badge key={status.label} {...status} />
        ))}
      </span>
    ),
  },
  {
    header: 'Location',
    cell: ({ region, zone, controlOnly }) =>
      [region, zone].filter(Boolean).join(' / ') + (controlOnly ? ' (no partitions)' : ''),
  },
  { header: 'Address', cell: ({ address }) => address || '–' },
  { header: 'Version', cell: ({ version, commit }) => (commit ? `${version} (${commit})` : version) },
  { header: 'Uptime', cell: ({ answers, runningMs }) => answers && duration(runningMs) },
  {
    header: 'Free disk',
    layout: 'number',
    cell: ({ diskBytes, diskFreeBytes }) =>
      diskBytes > 0n ? `${(Number(diskFreeBytes) / 2 ** 30).toFixed(1)} GiB` : '–',
  },
  {
    header: 'Certificate expires',
    layout: 'wrap',
    cell: ({ certificateExpiresMs }) => (certificateExpiresMs > 0n ? timestamp(certificateExpiresMs) : '–'),
  },
  { header: 'Groups led', layout: 'number', cell: ({ leads }) => leads },
  { header: 'Replicas', layout: 'number', cell: ({ replicas }) => replicas },
]

const GROUP_COLUMNS: Column<ClusterGroup>[] = [
  { header: 'Group', cell: ({ name }) => name },
  { header: 'Region', cell: ({ region }) => region || 'all' },
  { header: 'Status', cell: (group) => <Badge {...groupStatus(group)} /> },
  {
    header: 'Replicas',
    layout: 'wrap',
    cell: ({ replicas, leader }) => (
      <span className="row">
        {replicas.map(({ node, votes, answers, behind }) => {
          const notes = [
            node === leader && 'leader',
            !votes && 'learner',
            !answers && 'unreachable',
            answers && behind > 0n && `${count(behind)} behind`,
          ].filter(Boolean)
          return (
            <Dot
              key={node}
              tone={answers ? 'ok' : 'bad'}
              label={`node ${node}${notes.length > 0 ? ` (${notes.join(', ')})` : ''}`}
            />
          )
        })}
      </span>
    ),
  },
  { header: 'Term', layout: 'number', cell: ({ term }) => count(term) },
  { header: 'Last index', layout: 'number', cell: ({ lastLog }) => count(lastLog) },
]

const GATEWAY_COLUMNS: Column<ClusterGateway>[] = [
  { header: 'Gateway', cell: ({ name }) => name },
  { header: 'Region', cell: ({ region }) => region },
  { header: 'Address', cell: ({ address }) => address },
  { header: 'Reaches nodes', cell: ({ nodes }) => nodes.join(', ') },
]

export default function ClusterPage() {
  const query = useApi(rpc.getCluster, {})
  return (
    <Page
      title="Cluster"
      description={query.data && (query.data.name || 'One process runs the whole control plane.')}
      actions={query.data?.name ? <HoldRepair /> : undefined}
    >
      <Loaded query={query}>
        {({ waitsFor, warnings, remarks, regions, nodes, groups, gateways, storageFormat, repairHold }) => (
          <>
            {query.error ? (
              <Notice tone="muted" title="The cluster's status is unknown">
                The tables show its last report.
              </Notice>
            ) : waitsFor.length > 0 ? (
              <Notice tone="bad" title="The cluster is waiting for">
                {waitsFor.join('\n')}
              </Notice>
            ) : (
              <Notice tone="ok" title="The cluster is healthy" />
            )}
            {repairHold && (
              <Notice tone="info" title={holdTitle(repairHold)} action={<ResumeRepair />}>
                {repairHold.reason}
              </Notice>
            )}
            {warnings.length > 0 && (
              <Notice tone="warn" title="The cluster needs attention">
                {warnings.map(capitalize).join('\n')}
              </Notice>
            )}
            {remarks.length > 0 && <Notice tone="warn">{remarks.map(capitalize).join('\n')}</Notice>}
            <Card title="Regions" flush>
              <DataTable label="Regions" rows={regions} columns={regionColumns(groups)} rowId={({ name }) => name} />
            </Card>
            <Card title="Nodes" flush>
              <DataTable stack label="Nodes" rows={nodes} columns={NODE_COLUMNS} rowId={({ id }) => String(id)} />
            </Card>
            <Card title="Raft groups" flush>
              <DataTable label="Raft groups" rows={groups} columns={GROUP_COLUMNS} rowId={({ name }) => name} />
            </Card>
            {gateways.length > 0 && (
              <Card title="Gateways" flush>
                <DataTable
                  label="Gateways"
                  rows={gateways}
                  columns={GATEWAY_COLUMNS}
                  rowId={(_, index) => String(index)}
                />
              </Card>
            )}
            {storageFormat > 0 && <p>Storage format {storageFormat}</p>}
          </>
        )}
      </Loaded>
    </Page>
  )
}
