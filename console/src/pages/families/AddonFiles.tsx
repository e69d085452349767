import { useState } from 'react'
import { ConfigFiles } from '../../components/ConfigFiles'
import type { ConfigFile } from '../../gen/muster/v1/agents_pb'
import type { Addon } from '../../gen/muster/v1/families_pb'

/** The files of one add-on, which open on a click. */
export function AddonFiles({ addon: { name, selector }, files }: { addon: Addon; files: ConfigFile[] }) {
  const [isOpen, setOpen] = useState(false)
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary className="file-name">
        YAML of the add-on {name}, for agents with {selector}
      </summary>
      {isOpen && <ConfigFiles label={`Config of add-on ${name}`} files={files} />}
    </details>
  )
}
