import type { Finding } from '../gen/muster/v1/families_pb'
import { Severity } from '../gen/muster/v1/types_pb'
import { plural } from '../model/format'
import { Message } from '../ui/Message'
import { Notice } from '../ui/Notice'

const FINDINGS_SHOWN = 10

/** An overlay can have a finding for each family, which would push the rest of the page out of view. */
export function Findings({ findings: all }: { findings: Finding[] }) {
  const findings = mergeRoles(all)
  const rest = findings.slice(FINDINGS_SHOWN)
  return (
    <>
      <Notices findings={findings.slice(0, FINDINGS_SHOWN)} />
      {rest.length > 0 && (
        <details>
          <summary>{plural(rest.length, 'more finding')}</summary>
          <div className="stack">
            <Notices findings={rest} />
          </div>
        </details>
      )}
    </>
  )
}

/** Says once what several roles have in common. */
function mergeRoles(findings: Finding[]): Finding[] {
  const merged = new Map<string, Finding>()
  for (const finding of findings) {
    const key = JSON.stringify([finding.level, finding.path, finding.message])
    merged.set(key, { ...finding, role: [merged.get(key)?.role, finding.role].filter(Boolean).join(', ') })
  }
  return [...merged.values()]
}

function Notices({ findings }: { findings: Finding[] }) {
  return findings.map(({ level, note, role, path, message }, index) => (
    <Notice key={index} tone={level === Severity.ERROR ? 'bad' : note ? 'muted' : 'warn'}>
      {role && `${role.includes(', ') ? 'Roles' : 'Role'} ${role}: `}
      {path && <code>{path}: </code>}
      <Message text={message} />
    </Notice>
  ))
}
