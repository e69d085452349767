import { useParams } from 'react-router'
import template from '../../../../deploy/overlays/mask-emails.yaml?raw'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { overlayKey } from '../../model/overlay'
import { Loaded } from '../../ui/Loaded'
import { ManifestEditor } from './ManifestEditor'
import { RevisionEditor } from './RevisionEditor'

const PARENT = { label: 'Overlays', to: '/overlays' }

export default function OverlayEditorPage() {
  const { name = '' } = useParams()
  const query = useApi(
    rpc.getManifest,
    { object: { case: 'overlay', value: name } },
    { uncached: true, enabled: name !== '' },
  )
  if (!name) return <ManifestEditor title="New overlay" parent={PARENT} initialText={template} />
  return <Loaded query={query}>{(manifest) => <RevisionEditor name={overlayKey(name)} manifest={manifest} />}</Loaded>
}
