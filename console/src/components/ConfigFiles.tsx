import type { ConfigFile } from '../gen/muster/v1/agents_pb'
import { YamlEditor } from '../ui/YamlEditor'

export function ConfigFiles({ label, files }: { label: string; files: ConfigFile[] }) {
  return files.map(({ name, body, note }) => (
    <div key={name}>
      {(files.length > 1 || note) && <p className="file-name">{[name, note].filter(Boolean).join(': ')}</p>}
      <YamlEditor label={`${label} ${name}`.trim()} initialText={body} />
    </div>
  ))
}
