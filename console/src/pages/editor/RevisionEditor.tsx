import { useState } from 'react'
import { Link } from 'react-router'
import type { GetManifestResponse } from '../../gen/muster/v1/families_pb'
import { revisionOf } from '../../model/overlay'
import { paths } from '../../paths'
import { Button } from '../../ui/Button'
import { Notice } from '../../ui/Notice'
import { ManifestEditor } from './ManifestEditor'

/** Edits a family or `overlay/NAME`, and warns when someone else saves it meanwhile. */
export function RevisionEditor({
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
          title={`${revisionOf(name, latestRevision)} was saved after you started from ${revisionOf(name, base)}`}
          action={<Button onClick={() => setBase(latestRevision)}>Save over it</Button>}
        >
          Your text does not include{' '}
          <Link to={paths.family(name, { tab: 'changes', from: base, revision: latestRevision })}>its changes</Link>.
        </Notice>
      )}
    </ManifestEditor>
  )
}
