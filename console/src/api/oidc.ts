// The code flow with PKCE. This module is loaded only by those who sign in with the identity provider.
import { UserManager, type User } from 'oidc-client-ts'
import { session, type SignInSettings } from './session'

/** An ID token with less time left is refreshed before it is sent. */
const MARGIN_S = 30
const TIMEOUT_S = 15

let manager: UserManager | undefined
let refreshing: Promise<User | null> | undefined

function userManager(): UserManager {
  const settings = session.provider()
  if (!settings) throw new Error('The sign-in was not started in this tab.')
  return (manager ??= new UserManager({
    authority: settings.issuer,
    client_id: settings.clientId,
    scope: settings.scopes.join(' '),
    redirect_uri: `${location.origin}/signin`,
    // The library would follow the access token's expiry, and Muster takes the ID token.
    automaticSilentRenew: false,
    filterProtocolClaims: false,
    requestTimeoutInSeconds: TIMEOUT_S,
  }))
}

/** Leaves for the provider, which sends the browser back to `/signin`. */
export async function signIn(settings: SignInSettings, returnTo: string) {
  session.clearToken()
  session.setProvider(settings)
  manager = undefined
  await userManager().removeUser()
  await userManager().clearStaleState()
  await userManager().signinRedirect({ state: returnTo })
}

/** Trades the code in the URL for tokens, and returns the URL of the page where the sign-in began. */
export async function finishSignIn(): Promise<string> {
  const { state } = await userManager().signinRedirectCallback()
  const target = new URL(typeof state === 'string' ? state : '/', location.origin)
  return target.origin === location.origin ? target.href : '/'
}

/** If the refresh fails, this returns the old token, and the server's refusal leads to the sign-in page. */
export async function idToken(): Promise<string | undefined> {
  const user = await userManager().getUser()
  if (!user?.refresh_token || user.profile.exp - Date.now() / 1000 > MARGIN_S) return user?.id_token
  // A provider that rotates refresh tokens ends the session if two requests use the same one.
  refreshing ??= userManager()
    .signinSilent()
    .catch(() => null)
    .finally(() => (refreshing = undefined))
  return ((await refreshing) ?? user).id_token
}

export async function signOut() {
  // Not every provider can revoke, and the tokens are dropped either way.
  await userManager()
    .revokeTokens(['refresh_token'])
    .catch(() => undefined)
  await userManager().removeUser()
  session.clearProvider()
}
