import { useState } from 'react'
import type { ConfigFile } from '../gen/muster/v1/agents_pb'
import { isGenerated } from '../model/generated'
import { YamlEditor } from '../ui/YamlEditor'

/** Generated files open on a click. */
export function ConfigFiles({ label, files }: { label: string; files: ConfigFile[] }) {
  const [opened, setOpened] = useState<string[]>([])
  return files.map((file) => {
    const { name, body, note } = file
    const title = [name, note].filter(Boolean).join(': ')
    const text = <YamlEditor label={`${label} ${name}`.trim()} initialText={body} />
    return isGenerated(file) ? (
      <details key={name} onToggle={() => setOpened((names) => [...names, name])}>
        <summary className="file-name">{title}</summary>
        {opened.includes(name) && text}
      </details>
    ) : (
      <div key={name}>
        {(files.length > 1 || note) && <p className="file-name">{title}</p>}
        {text}
      </div>
    )
  })
}
