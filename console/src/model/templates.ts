import { isMap, isSeq, parseDocument, stringify } from 'yaml'
import { insertable } from './search'
import { addTerm, term } from './selector'

const PRECEDENCE_STEP = 100n

/** A precedence that outranks all of these families. */
export const nextPrecedence = (families: { precedence: bigint }[]) =>
  families.reduce((max, it) => (it.precedence > max ? it.precedence : max), 0n) + PRECEDENCE_STEP

/** The server refuses a team's selector without this term. */
const ofTeam = (selector: string, team?: string) => (team ? addTerm(selector, term('label:team', team)) : selector)

/** A family needs a `precedence` only to take agents from another. */
export const familyTemplate = (selector: string, precedence?: bigint, team?: string) => `apiVersion: muster/v1
kind: Family
metadata:
  name: ${team ? `${team}-family\n  owner: ${JSON.stringify(team)}` : 'my-family'}
spec:${precedence === undefined ? '' : `\n  precedence: ${precedence}`}
  roles:
    - name: agent
      selector: ${JSON.stringify(ofTeam(selector || 'role = agent', team))}
      config: |
        receivers:
          otlp:
            protocols:
              grpc:
                endpoint: localhost:4317
              http:
                endpoint: localhost:4318
        exporters:
          # Logs every record. Replace it before real data arrives.
          debug:
            verbosity: detailed
            use_internal_logger: false
        service:
          pipelines:
            logs:
              receivers: [otlp]
              exporters: [debug]
`

/** A copy of a family that outranks it for the agents that match `selector`, with its configs and safeguards. */
export function narrowedFamily(yaml: string, selector: string, precedence: bigint, name = 'my-family'): string {
  const document = parseDocument(yaml)
  document.setIn(['metadata', 'name'], name)
  document.setIn(['spec', 'precedence'], precedence)
  const roles = document.getIn(['spec', 'roles'])
  for (const role of isSeq(roles) ? roles.items : []) {
    if (isMap(role)) role.set('selector', addTerm(String(role.get('selector')), bareTerms(selector)))
  }
  return document.toString({ lineWidth: 0 })
}

/** An imported family as the server accepts it from a team's role. */
export function ownedBy(yaml: string, team: string): string {
  const document = parseDocument(yaml)
  document.setIn(['metadata', 'owner'], team)
  const roles = document.getIn(['spec', 'roles'])
  for (const role of isSeq(roles) ? roles.items : []) {
    if (isMap(role)) role.set('selector', ofTeam(String(role.get('selector')), team))
  }
  return document.toString({ lineWidth: 0 })
}

const bareTerms = (selector: string) => selector.trim().replace(/^\{(.*)\}$/s, '$1')

/** A name for the plan of a canary, so that the same selector finds the same plan again. */
export const canaryPlanName = (selector: string) =>
  `staged-${selector.toLowerCase()}`
    .replace(/[^a-z0-9]+/g, '-')
    .slice(0, 63)
    .replace(/-$/, '')

/** Updates the agents that match `selector` first, and goes on when an operator promotes them. */
export const canaryPlan = (name: string, selector: string) => `apiVersion: muster/v1
kind: Plan
metadata:
  name: ${JSON.stringify(name)}
spec:
  waves:
    - size: 1000
      selector: ${JSON.stringify(selector)}
      soak: 2m
      gate:
        checks: [converged, healthy, no restart loop, promote]
    - size: 10%
      soak: 5m
    - size: 50%
      soak: 5m
    - size: 100%
`

/** An overlay that adds what a search found lacking. `undefined` for masking or redaction alone, which `sensitive` does. */
export function overlayAdding(lacks: string, signal: string): string | undefined {
  const components = insertable(lacks)
  if (components.every(({ id }) => id === 'redaction/overlay')) return undefined
  const config: Record<string, Record<string, object>> = {}
  for (const { kind, id } of components) config[`${kind}s`] = { ...config[`${kind}s`], [id]: {} }
  return stringify({
    apiVersion: 'muster/v1',
    kind: 'Overlay',
    metadata: { name: `add-${components[0]?.type}`.toLowerCase().replaceAll('_', '-') },
    spec: {
      families: ['*'],
      config: `# Fill in the settings.\n${stringify(config)}`,
      insert: components.map(({ kind, id }) => ({
        [kind]: id,
        pipelines: signal ? [signal] : ['logs', 'traces', 'metrics'],
      })),
    },
  })
}

export const PLAN_TEMPLATE = `apiVersion: muster/v1
kind: Plan
metadata:
  name: my-plan
spec:
  waves:
    - size: 1
      soak: 2m
    - size: 10%
      soak: 10m
      gate:
        success: 99%
        maxFailures: 1%
    - size: 100%
  onStop: hold
`

export const POLICY_TEMPLATE = `apiVersion: muster/v1
kind: Policy
metadata:
  name: masks-email
spec:
  # warn: violations are reported. enforce: they also block a family's apply and start.
  mode: warn
  rules:
    # An overlay with \`sensitive\` meets this rule.
    - require: {mask: email}
    # - require: {pipeline: logs, processor: memory_limiter}
  # Exporters may send only to these hosts.
  # destinations: ["*.example.com"]
`
