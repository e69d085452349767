import { Link } from 'react-router'
import type { PreviewResponse } from '../gen/muster/v1/families_pb'
import { paths } from '../paths'
import { Effects } from './Effects'
import { Findings } from './Findings'
import { RestartRisks } from './RestartRisks'
import { Returns } from './Returns'

/** What a dialog shows of a preview before it starts the rollout. */
export function Consequences({ preview }: { preview: PreviewResponse }) {
  return (
    <>
      <Returns preview={preview} />
      <Findings findings={preview.findings} />
      <Effects effects={preview.effects} />
      <RestartRisks risks={preview.restartRisks} />
      <Link to={paths.preview(preview.id)}>
        {preview.needsReach ? 'Confirm the number of agents in the preview' : 'Open the full preview'}
      </Link>
    </>
  )
}
