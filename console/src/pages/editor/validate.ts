import { Code } from '@connectrpc/connect'
import { call, rpc } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import type { ApplyResponse_Result } from '../../gen/muster/v1/families_pb'
import { Severity } from '../../gen/muster/v1/types_pb'
import { readManifest, type Problem } from '../../model/manifest'
import { findConflicts } from '../../model/merge'

export interface Validation {
  problems: Problem[]
  /** What the checks left out, as sentences. */
  notChecked: string[]
  /** The server would store the manifest: as a draft if a problem is an error. */
  storable: boolean
  /** The edit as a unified diff, when a Git source owns the object. */
  patch: string
}

export const asManifests = (yaml: string) => [{ path: 'manifest.yaml', yaml }]

const refused = (problems: Problem[]): Validation => ({
  problems,
  notChecked: ['The remaining checks run once these errors are fixed.'],
  storable: false,
  patch: '',
})

/** Checks a manifest on the server without storing it, and finds the line of each problem. */
export async function validate(text: string, signal: AbortSignal): Promise<Validation> {
  const conflicts = findConflicts(text)
  if (conflicts.length > 0) {
    const message = 'You and another operator changed the same lines. Choose what to keep.'
    return refused(conflicts.map(({ start }) => ({ severity: 'error', message, line: start })))
  }
  const manifest = readManifest(text)
  if (manifest.syntaxErrors.length > 0) return refused(manifest.syntaxErrors)

  const request = { manifests: asManifests(text), dryRun: true }
  try {
    const { results } = await call(rpc.apply, { ...request, draft: true }, signal)
    const problems = results.flatMap(({ kind, name, findings }) =>
      findings.map((finding): Problem => ({
        severity: finding.level === Severity.ERROR ? 'error' : 'warning',
        isNote: finding.note,
        message: describe(finding),
        line: manifest.findingLine(kind, name, finding),
      })),
    )
    return {
      problems,
      notChecked: [...new Set(results.flatMap(omissions))],
      storable: true,
      patch: '',
    }
  } catch (error) {
    if (hasCode(error, Code.PermissionDenied)) return refused([{ severity: 'error', message: errorMessage(error) }])
    if (!hasCode(error, Code.InvalidArgument, Code.FailedPrecondition, Code.AlreadyExists)) throw error
    // Without `draft`, so that a config with errors yields those and no patch.
    const { problems, errors, patch } = await call(rpc.explainApply, request, signal)
    if (patch) {
      const notChecked = ['Warnings are not shown for a patch. Run `muster diff` on the commit to see them.']
      return { problems: [], notChecked, storable: false, patch }
    }
    const located = problems.map(({ document, field, message, line, file, variable, row }): Problem => ({
      severity: 'error',
      message,
      line: line > 0 && !file ? line : manifest.fieldLine(document, field),
      ...manifest.missingValue({ document, variable, row }),
    }))
    // `errors` repeats `problems` as text.
    const unlocated = (errors.length > 0 ? errors : [errorMessage(error)]).map((message): Problem => ({
      severity: 'error',
      message,
    }))
    return refused(located.length > 0 ? located : unlocated)
  }
}

/** The server skips its slow checks for a family that equals its latest revision. */
const omissions = ({ kind, change, notChecked }: ApplyResponse_Result) =>
  kind === 'Family' && change === 'unchanged' && notChecked.length === 0
    ? ['Checks against the fleet and by a collector run once you change something.']
    : notChecked

/** The position in a syntax error counts from the start of its config, which is not what the editor shows. */
function describe({ path, line, message }: { path: string; line: number; message: string }): string {
  if (line > 0) return message.replace(/line \d+, column \d+: /, '')
  return path && path !== '(root)' && !message.startsWith(path) ? `${path}: ${message}` : message
}
