import type { Finding } from '../gen/muster/v1/families_pb'
import { Severity } from '../gen/muster/v1/types_pb'
import { Message } from '../ui/Message'
import { Notice } from '../ui/Notice'

export function Findings({ findings }: { findings: Finding[] }) {
  return findings.map(({ level, role, path, message }, index) => (
    <Notice key={index} tone={level === Severity.ERROR ? 'bad' : 'warn'}>
      {role && `Role ${role}: `}
      {path && <code>{path}: </code>}
      <Message text={message} />
    </Notice>
  ))
}
