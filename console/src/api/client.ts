import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import { createClient, type Interceptor } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'
import { AdminService } from '../gen/muster/v1/admin_pb'
import { AgentService } from '../gen/muster/v1/agents_pb'
import { AuthoringService } from '../gen/muster/v1/authoring_pb'
import { ClusterService } from '../gen/muster/v1/cluster_pb'
import { CoverageService } from '../gen/muster/v1/coverage_pb'
import { FamilyService } from '../gen/muster/v1/families_pb'
import { GovernanceService } from '../gen/muster/v1/governance_pb'
import { NotificationService } from '../gen/muster/v1/notifications_pb'
import { OverlayService } from '../gen/muster/v1/overlays_pb'
import { ProofService, type CertificateFormat } from '../gen/muster/v1/proof_pb'
import { RolloutService } from '../gen/muster/v1/rollouts_pb'
import { SecretService } from '../gen/muster/v1/secrets_pb'
import { TenantService } from '../gen/muster/v1/tenants_pb'
import { UpgradeService } from '../gen/muster/v1/upgrades_pb'
import { UsageService } from '../gen/muster/v1/usage_pb'
import { session } from './session'

const TIMEOUT_MS = 60_000

async function identity(): Promise<[header: string, value: string]> {
  const token = session.token() ?? (session.provider() && (await (await import('./oidc')).idToken()))
  return token ? ['authorization', `Bearer ${token}`] : ['muster-user', session.user()]
}

const authenticate: Interceptor = (next) => async (request) => {
  request.header.set(...(await identity()))
  return next(request)
}

const transport = createGrpcWebTransport({ baseUrl: location.origin, interceptors: [authenticate] })

/** Every RPC by name, for `call` and `useApi`. */
export const rpc = {
  ...AdminService.method,
  ...AgentService.method,
  ...AuthoringService.method,
  ...ClusterService.method,
  ...CoverageService.method,
  ...FamilyService.method,
  ...GovernanceService.method,
  ...NotificationService.method,
  ...OverlayService.method,
  ...ProofService.method,
  ...RolloutService.method,
  ...SecretService.method,
  ...TenantService.method,
  ...UpgradeService.method,
  ...UsageService.method,
}

export async function call<I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  input: MessageInitShape<I>,
  signal?: AbortSignal,
): Promise<MessageShape<O>> {
  const response = await transport.unary(method, signal, TIMEOUT_MS, undefined, input)
  return response.message
}

export const verifyAudit = (signal: AbortSignal) => createClient(AdminService, transport).verifyAudit({}, { signal })

export const exportAudit = (range: { sinceMs: bigint; untilMs: bigint }, signal: AbortSignal) =>
  createClient(AdminService, transport).exportAudit(range, { signal })

/** The OpAMP listener of the process that serves the console. */
export async function opampListener(signal: AbortSignal) {
  const response = await fetch('/console/opamp', { headers: [await identity()], signal })
  if (!response.ok) throw new Error(`The server responded with ${response.status}.`)
  return (await response.json()) as { port: number; path: string; tls: boolean }
}

async function file(chunks: AsyncIterable<{ data: Uint8Array }>) {
  const parts = []
  for await (const { data } of chunks) parts.push(new Uint8Array(data))
  return parts
}

export const exportPeriodCertificate = (
  request: MessageInitShape<typeof ProofService.method.exportPeriodCertificate.input>,
) => file(createClient(ProofService, transport).exportPeriodCertificate(request))

export const exportCertificate = (rollout: string, format: CertificateFormat) =>
  file(createClient(ProofService, transport).exportCertificate({ rollout, format }))

/** `crypto.randomUUID` is missing on plain-HTTP origins. */
export function newIdempotencyKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16))
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
}
