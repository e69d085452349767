import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { exportJWK, generateKeyPair, importJWK, SignJWT, type JWK, type JWTPayload } from 'jose'
import Provider, { type KoaContextWithOIDC } from 'oidc-provider'

export const CLIENT_ID = 'muster'

/** The accounts, each with its groups. */
const GROUPS: Record<string, string[]> = {
  admin: ['platform'],
  web: ['staff', 'web'],
  reviewer: ['reviewers'],
  guest: [],
}

async function newKey(alg: string): Promise<JWK> {
  const { privateKey } = await generateKeyPair(alg, { extractable: true })
  return { ...(await exportJWK(privateKey)), kid: randomUUID(), alg }
}

/** The provider's own pages load a font from another host. */
function show(context: KoaContextWithOIDC, html: string) {
  context.body = `<!doctype html><title>Provider</title>${html}`
}

/** A real OpenID provider on loopback, whose login form asks only for an account's name. */
export class IdentityProvider {
  /** Short enough that the console and the CLI refresh before every call. */
  idTokenSeconds = 25
  refreshes = 0
  revocations = 0
  private keys: JWK[] = []
  private provider?: Provider
  private readonly listener = createServer((request, response) => void this.handle(request, response))

  private constructor(private readonly musterUrl: string) {}

  static async start(musterUrl: string) {
    const provider = new IdentityProvider(musterUrl)
    await once(provider.listener.listen(0, '127.0.0.1'), 'listening')
    await provider.rotate('RS256')
    return provider
  }

  get url() {
    return `http://127.0.0.1:${(this.listener.address() as AddressInfo).port}`
  }

  stop() {
    this.listener.close().closeAllConnections()
  }

  /** Signs with a new key from now on, and publishes the last `keep` of the old ones beside it. */
  async rotate(alg: 'RS256' | 'PS256' | 'ES256' | 'ES384' | 'EdDSA', keep = 0) {
    this.keys = [await newKey(alg), ...this.keys.slice(0, keep)]
    this.provider = new Provider(this.url, {
      jwks: { keys: this.keys },
      cookies: { keys: [randomUUID()] },
      clients: [
        {
          client_id: CLIENT_ID,
          token_endpoint_auth_method: 'none',
          redirect_uris: [`${this.musterUrl}/signin`],
          grant_types: ['authorization_code', 'refresh_token', 'urn:ietf:params:oauth:grant-type:device_code'],
        },
      ],
      clientBasedCORS: (_, origin) => origin === this.musterUrl,
      pkce: { required: () => true },
      claims: { email: ['email', 'email_verified'], profile: ['groups'] },
      conformIdTokenClaims: false,
      findAccount: (_, sub) => ({
        accountId: sub,
        claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: GROUPS[sub] }),
      }),
      issueRefreshToken: () => true,
      ttl: {
        IdToken: () => this.idTokenSeconds,
        ...Object.fromEntries(
          ['AccessToken', 'DeviceCode', 'Grant', 'Interaction', 'RefreshToken', 'Session'].map((kind) => [kind, 600]),
        ),
      },
      renderError: (context, out) => show(context, JSON.stringify(out)),
      features: {
        devInteractions: { enabled: false },
        revocation: { enabled: true },
        deviceFlow: {
          enabled: true,
          userCodeInputSource: show,
          userCodeConfirmSource: (context, form) =>
            show(context, `${form}<button form="op.deviceConfirmForm">Confirm</button>`),
          successSource: (context) => show(context, 'Signed in'),
        },
      },
    })
    this.provider.on('grant.success', ({ oidc }) => {
      if (oidc.params?.grant_type === 'refresh_token') this.refreshes += 1
    })
  }

  /** A token under the current key, with claims that the provider's own flows would not issue. */
  async sign(claims: JWTPayload) {
    const [key] = this.keys
    if (!key?.alg) throw new Error('The provider has no key.')
    return new SignJWT({ iss: this.url, aud: CLIENT_ID, sub: 'test', exp: Date.now() / 1000 + 300, ...claims })
      .setProtectedHeader({ alg: key.alg, kid: key.kid })
      .sign(await importJWK(key))
  }

  private async handle(request: IncomingMessage, response: ServerResponse) {
    const { provider } = this
    if (!provider) return response.writeHead(503).end()
    if (request.method === 'POST' && request.url === '/token/revocation') this.revocations += 1
    if (!request.url?.startsWith('/interaction/')) return provider.callback()(request, response)
    if (request.method === 'GET') {
      const form = '<form method="post"><label>Account <input name="account"></label><button>Log in</button></form>'
      return response.writeHead(200, { 'content-type': 'text/html' }).end(form)
    }
    const accountId = new URLSearchParams(await text(request)).get('account') ?? ''
    const { params } = await provider.interactionDetails(request, response)
    const grant = new provider.Grant({ accountId, clientId: CLIENT_ID })
    grant.addOIDCScope(String(params.scope))
    const result = { login: { accountId }, consent: { grantId: await grant.save() } }
    return provider.interactionFinished(request, response, result)
  }
}
