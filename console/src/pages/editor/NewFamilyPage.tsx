import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { familyTemplate } from '../../model/templates'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { ManifestEditor } from './ManifestEditor'

const PARENT = { label: 'Families', to: '/families' }
const PRECEDENCE_STEP = 100n

export default function NewFamilyPage() {
  const url = useUrlState()
  const agent = url.get('agent')
  const once = { poll: POLL.never, uncached: true }
  const imported = useApi(rpc.importFamily, { agent, name: url.get('name') }, { ...once, enabled: agent !== '' })
  const existing = useApi(rpc.listFamilies, { pageSize: 1000 }, { ...once, enabled: agent === '' })

  if (agent)
    return (
      <Loaded query={imported}>
        {({ yaml }) => <ManifestEditor title="Import a family" parent={PARENT} initialText={yaml} />}
      </Loaded>
    )
  return (
    <Loaded query={existing}>
      {({ families }) => {
        // No two families can have the same precedence.
        const highest = families.reduce((max, { precedence }) => (precedence > max ? precedence : max), 0n)
        return (
          <ManifestEditor
            title="New family"
            parent={PARENT}
            initialText={familyTemplate(url.get('selector'), highest + PRECEDENCE_STEP)}
          />
        )
      }}
    </Loaded>
  )
}
