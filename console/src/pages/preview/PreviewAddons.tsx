import { AgentLinks } from '../../components/AgentLinks'
import type { AddonPreview } from '../../gen/muster/v1/families_pb'
import { count } from '../../model/format'
import { DataTable } from '../../ui/DataTable'
import { Card } from '../../ui/Page'

export function PreviewAddons({ addons }: { addons: AddonPreview[] }) {
  if (addons.length === 0) return null
  return (
    <Card title="Add-ons" flush>
      <DataTable
        stack
        label="Add-ons"
        rows={addons}
        rowId={({ role, name }) => `${role}/${name}`}
        columns={[
          { header: 'Add-on', cell: ({ name }) => name },
          { header: 'Role', cell: ({ role }) => role },
          { header: 'Selector', layout: 'wrap', cell: ({ selector }) => <code>{selector}</code> },
          { header: 'Agents', layout: 'number', cell: ({ agents }) => count(agents) },
          { header: 'New or changed for', layout: 'number', cell: ({ changed }) => count(changed) },
          { header: 'Examples', layout: 'wrap', cell: ({ examples }) => <AgentLinks uids={examples} /> },
        ]}
      />
    </Card>
  )
}
