import { useState } from 'react'
import { useTeams } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { ConfigFileFields } from '../../components/ConfigFileFields'
import { configText } from '../../model/configFile'
import { ownedBy } from '../../model/templates'
import { Action } from '../../ui/Action'
import { TextField } from '../../ui/fields'
import { Page } from '../../ui/Page'
import { ManifestEditor } from './ManifestEditor'

const PAGE = { title: 'Import a family', parent: { label: 'Families', to: '/families' } }

export default function ImportPage() {
  const [yaml, setYaml] = useState('')
  const [team] = useTeams()
  if (yaml) return <ManifestEditor {...PAGE} initialText={team ? ownedBy(yaml, team) : yaml} />
  return (
    <Page
      {...PAGE}
      description="The family gets your config as you wrote it. Its first lines say how the selected agents differ from it."
    >
      <div className="row">
        <Action
          label="Read a file"
          title="Import a config"
          variant="primary"
          run={async ({ value, file }) => {
            const files = [await configText(file('file'))]
            const request = { files, select: value('select'), name: value('name'), selector: value('selector') }
            setYaml((await call(rpc.importFamily, request)).yaml)
            return undefined
          }}
        >
          <ConfigFileFields hint="A collector config, a ConfigMap, an Operator resource, or the output of helm get manifest." />
          <TextField label="Family" name="name" required />
          <TextField label="Selector" name="selector" required placeholder="role = agent" />
        </Action>
      </div>
    </Page>
  )
}
