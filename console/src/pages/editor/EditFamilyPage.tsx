import { useState } from 'react'
import { Link, useParams } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import type { GetManifestResponse } from '../../gen/muster/v1/families_pb'
import { revision } from '../../model/format'
import { paths } from '../../paths'
import { Button } from '../../ui/Button'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { ManifestEditor } from './ManifestEditor'

export default function EditFamilyPage() {
  const { name = '' } = useParams()
  const query = useApi(rpc.getManifest, { object: { case: 'family', value: name } }, { uncached: true })
  return <Loaded query={query}>{(manifest) => <Editor name={name} manifest={manifest} />}</Loaded>
}

function Editor({
  name,
  manifest: { yaml, latestRevision, source, redacted },
}: {
  name: string
  manifest: GetManifestResponse
}) {
  // The server refuses a save unless this is still the latest revision.
  const [base, setBase] = useState(latestRevision)
  return (
    <ManifestEditor
      title="Edit"
      parent={{ label: name, to: paths.family(name) }}
      initialText={yaml}
      existing={{ name, revision: base, source, redacted }}
    >
      {latestRevision !== base && (
        <Notice
          tone="warn"
          title={`${revision(latestRevision)} was saved after you started from ${revision(base)}`}
          action={<Button onClick={() => setBase(latestRevision)}>Save over it</Button>}
        >
          Your text does not include{' '}
          <Link to={paths.family(name, { tab: 'changes', from: base, revision: latestRevision })}>its changes</Link>.
        </Notice>
      )}
    </ManifestEditor>
  )
}
