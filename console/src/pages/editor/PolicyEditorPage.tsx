import { useParams } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { POLICY_TEMPLATE } from '../../model/templates'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { ManifestEditor } from './ManifestEditor'

const PARENT = { label: 'Compliance', to: paths.compliance() }

export default function PolicyEditorPage() {
  const { name = '' } = useParams()
  const query = useApi(
    rpc.getManifest,
    { object: { case: 'policy', value: name } },
    { poll: POLL.never, uncached: true, enabled: name !== '' },
  )
  if (!name) return <ManifestEditor title="New policy" parent={PARENT} initialText={POLICY_TEMPLATE} />
  return (
    <Loaded query={query}>
      {({ yaml, source, redacted }) => (
        <ManifestEditor
          title={`Edit ${name}`}
          parent={PARENT}
          initialText={yaml}
          existing={{ name: `policy/${name}`, revision: 0n, source, redacted }}
        />
      )}
    </Loaded>
  )
}
