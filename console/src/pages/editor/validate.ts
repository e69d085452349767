import { Code } from '@connectrpc/connect'
import { call, rpc } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import { Severity } from '../../gen/muster/v1/types_pb'
import { readManifest, type Problem } from '../../model/manifest'

export interface Validation {
  problems: Problem[]
  /** The server would store the manifest: as a draft if a problem is an error. */
  storable: boolean
  /** The edit as a unified diff, when a Git source owns the object. */
  patch: string
}

export const asManifests = (yaml: string) => [{ path: 'manifest.yaml', yaml }]

/** Checks a manifest on the server without storing it, and finds the line of each problem. */
export async function validate(text: string, signal: AbortSignal): Promise<Validation> {
  const manifest = readManifest(text)
  if (manifest.syntaxErrors.length > 0) return { problems: manifest.syntaxErrors, storable: false, patch: '' }

  const request = { manifests: asManifests(text), dryRun: true, draft: true }
  try {
    const { results } = await call(rpc.apply, request, signal)
    const problems = results.flatMap(({ name, findings }) =>
      findings.map(({ level, role, path, message }): Problem => ({
        severity: level === Severity.ERROR ? 'error' : 'warning',
        message: path ? `${path}: ${message}` : message,
        line: manifest.configLine(name, role, path),
      })),
    )
    return { problems, storable: true, patch: '' }
  } catch (error) {
    if (!hasCode(error, Code.InvalidArgument, Code.FailedPrecondition, Code.AlreadyExists)) throw error
    const { problems, errors, patch } = await call(rpc.explainApply, request, signal)
    if (patch) return { problems: [], storable: false, patch }
    const located = problems.map(({ document, field, message }): Problem => ({
      severity: 'error',
      message,
      line: manifest.fieldLine(document, field),
    }))
    // `errors` repeats `problems` as text.
    const unlocated = (errors.length > 0 ? errors : [errorMessage(error)]).map((message): Problem => ({
      severity: 'error',
      message,
    }))
    return { problems: located.length > 0 ? located : unlocated, storable: false, patch: '' }
  }
}

/** Plans have no revisions, so Apply would replace one of the same name without notice. */
export async function refuseExistingPlans(names: string[]) {
  if (names.length === 0) return
  const taken = (await call(rpc.listPlans, {})).plans.find(({ name }) => names.includes(name))
  if (taken) throw new Error(`The plan ${taken.name} already exists. Choose another name, or edit it under Plans.`)
}

/** Policies have no revisions either. */
export async function refuseExistingPolicies(names: string[]) {
  if (names.length === 0) return
  const taken = (await call(rpc.listPolicies, {})).policies.find(({ name }) => names.includes(name))
  if (taken)
    throw new Error(`The policy ${taken.name} already exists. Choose another name, or edit it under Compliance.`)
}
