import type { AgentAddon } from '../../gen/muster/v1/agents_pb'
import { capitalize, printable } from '../../model/format'
import { DataTable } from '../../ui/DataTable'
import { Card } from '../../ui/Page'

export function AgentAddons({ addons }: { addons: AgentAddon[] }) {
  if (addons.length === 0) return null
  return (
    <Card title="Add-ons" flush>
      <DataTable
        stack
        label="Add-ons"
        rows={addons}
        rowId={({ name }) => name}
        columns={[
          { header: 'Add-on', cell: ({ name }) => name },
          { header: 'Delivered', cell: ({ delivered }) => (delivered ? 'Yes' : 'No') },
          { header: 'Why', layout: 'wrap', cell: ({ why }) => capitalize(printable(why)) },
        ]}
      />
    </Card>
  )
}
