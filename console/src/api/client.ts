import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import { createClient, type Interceptor } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'
import { AdminService } from '../gen/muster/v1/admin_pb'
import { AgentService } from '../gen/muster/v1/agents_pb'
import { ClusterService } from '../gen/muster/v1/cluster_pb'
import { CoverageService } from '../gen/muster/v1/coverage_pb'
import { FamilyService } from '../gen/muster/v1/families_pb'
import { GovernanceService } from '../gen/muster/v1/governance_pb'
import { NotificationService } from '../gen/muster/v1/notifications_pb'
import { OverlayService } from '../gen/muster/v1/overlays_pb'
import { ProofService, type CertificateFormat } from '../gen/muster/v1/proof_pb'
import { RolloutService } from '../gen/muster/v1/rollouts_pb'
import { UsageService } from '../gen/muster/v1/usage_pb'
import { session } from './session'

const TIMEOUT_MS = 60_000

const authenticate: Interceptor = (next) => async (request) => {
  const token = session.token() ?? (session.provider() && (await (await import('./oidc')).idToken()))
  if (token) request.header.set('authorization', `Bearer ${token}`)
  else request.header.set('muster-user', session.user())
  return next(request)
}

const transport = createGrpcWebTransport({ baseUrl: location.origin, interceptors: [authenticate] })

/** Every RPC by name, for `call` and `useApi`. */
export const rpc = {
  ...AdminService.method,
  ...AgentService.method,
  ...ClusterService.method,
  ...CoverageService.method,
  ...FamilyService.method,
  ...GovernanceService.method,
  ...NotificationService.method,
  ...OverlayService.method,
  ...ProofService.method,
  ...RolloutService.method,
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

export const exportCertificate = (rollout: string, format: CertificateFormat) =>
  createClient(ProofService, transport).exportCertificate({ rollout, format })

/** `crypto.randomUUID` is missing on plain-HTTP origins. */
export function newIdempotencyKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16))
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
}
