import { useParams } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { PLAN_TEMPLATE } from '../../model/templates'
import { Loaded } from '../../ui/Loaded'
import { ManifestEditor } from './ManifestEditor'

const PARENT = { label: 'Plans', to: '/plans' }

export default function PlanEditorPage() {
  const { name = '' } = useParams()
  const query = useApi(
    rpc.getManifest,
    { object: { case: 'plan', value: name } },
    { poll: POLL.never, uncached: true, enabled: name !== '' },
  )
  if (!name) return <ManifestEditor title="New plan" parent={PARENT} initialText={PLAN_TEMPLATE} />
  return (
    <Loaded query={query}>
      {({ yaml, source, redacted }) => (
        <ManifestEditor
          title={`Edit ${name}`}
          parent={PARENT}
          initialText={yaml}
          existing={{ name, revision: 0n, source, redacted }}
        />
      )}
    </Loaded>
  )
}
