import { shellQuote } from './shell'

export const PLATFORMS = {
  host: 'Try on one host',
  kubernetes: 'Kubernetes',
  operator: 'Operator',
  linux: 'Linux package',
}
export type Platform = keyof typeof PLATFORMS

export interface Connection {
  endpoint: string
  version: string
  needsToken: boolean
  /** The certificate of a private CA, or empty. */
  caFile: string
}

export interface Step {
  text: string
  label: string
  command: string
}

const RELEASES = 'https://github.com/open-telemetry/opentelemetry-collector-releases/releases/download'

/** In a pod, such an address is the pod itself. */
export const isLoopback = (endpoint: string) =>
  /^\s*(\w+:\/\/)?(127(\.\d+){3}|([\w-]+\.)*localhost|\[::1\])([:/]|\s*$)/i.test(endpoint)

const trust = ({ caFile }: Connection) => (caFile.trim() ? [`--ca-file ${shellQuote(caFile.trim())}`] : [])

function generate(connection: Connection, options: string[], file: string): string {
  const { endpoint, version, needsToken } = connection
  return [
    `muster supervisor-config --version ${shellQuote(version)}`,
    `--endpoint ${shellQuote(endpoint)}`,
    ...(needsToken ? ['--token-env MUSTER_AGENT_TOKEN'] : []),
    ...trust(connection),
    ...options,
    `--attribute role=agent > ${file}`,
  ].join(' \\\n    ')
}

function onOneHost(connection: Connection): Step[] {
  const release = connection.version.replace(/^v/, '').replace(/^\d+\.\d+$/, '$&.0')
  const download = [
    `V=${shellQuote(release)} R=${RELEASES}`,
    'curl -fL "$R/v$V/otelcol-contrib_${V}_linux_amd64.tar.gz" | tar xz otelcol-contrib',
    'curl -fLo opampsupervisor "$R/cmd%2Fopampsupervisor%2Fv$V/opampsupervisor_${V}_linux_amd64"',
    'chmod +x opampsupervisor',
  ]
  const options = ['--executable "$PWD/otelcol-contrib" --storage "$PWD/supervisor"']
  return [
    {
      text: 'Download the collector, and the Supervisor that runs it with the configs that Muster sends.',
      label: 'download commands',
      command: download.join('\n'),
    },
    {
      text: "Write the Supervisor's config.",
      label: 'config command',
      command: generate(connection, options, 'supervisor.yaml'),
    },
    {
      text: 'Start it. Port 8888 must be free. If the agent does not appear, this command’s output has the cause.',
      label: 'start command',
      command: './opampsupervisor --config supervisor.yaml',
    },
  ]
}

/** `read` prints what `muster connect` needs to know of the installation. */
function forPods({ endpoint }: Connection, what: string, read: string): Step[] {
  return [
    {
      text: `Write a family and ${what}, and run the commands that this prints. They create their own token, and roll the pods once.`,
      label: 'connect command',
      command: `${read} |\n    muster connect -f - --cluster prod-1 --endpoint ${shellQuote(endpoint)}`,
    },
  ]
}

const withOperator = (connection: Connection) =>
  forPods(connection, 'a patch for your resource', 'kubectl get opentelemetrycollector otel -n otel -o yaml')

const inKubernetes = (connection: Connection) =>
  forPods(connection, "values for your release of upstream's chart", 'helm status otel -n otel -o yaml')

function fromPackage(connection: Connection): Step[] {
  const token = connection.needsToken ? 'MUSTER_AGENT_TOKEN="$MUSTER_AGENT_TOKEN" ' : ''
  return [
    {
      text: "Install upstream's opampsupervisor package beside otelcol-contrib, and write the script that switches to it.",
      label: 'config command',
      command: generate(connection, ['--for systemd'], 'adopt.sh'),
    },
    { text: 'Run it. The collector keeps its config.', label: 'start command', command: `sudo ${token}sh adopt.sh` },
  ]
}

/** For the config of a new family, which receives OTLP/HTTP on loopback and prints each record. */
export const TEST_LOG = `curl -fsS http://localhost:4318/v1/logs -H 'Content-Type: application/json' -d '
  {"resourceLogs": [{"scopeLogs": [{"logRecords": [
    {"body": {"stringValue": "login by jane@example.com"}}]}]}]}'`

export const connectSteps = (platform: Platform, connection: Connection): Step[] =>
  ({ host: onOneHost, kubernetes: inKubernetes, operator: withOperator, linux: fromPackage })[platform](connection)
