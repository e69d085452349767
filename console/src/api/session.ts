// The token lives in sessionStorage and never in a cookie, so another site cannot make the browser send it.
const TOKEN = 'muster.token'
const USER = 'muster.user'
const PROVIDER = 'muster.provider'

/** What the server publishes at `/auth/config`. */
export interface SignInSettings {
  issuer: string
  clientId: string
  scopes: string[]
}

export const session = {
  token: () => sessionStorage.getItem(TOKEN),
  setToken: (token: string) => sessionStorage.setItem(TOKEN, token),
  clearToken: () => sessionStorage.removeItem(TOKEN),
  /** The identity provider at which this tab has signed in, or has begun to. */
  provider: () => JSON.parse(sessionStorage.getItem(PROVIDER) ?? 'null') as SignInSettings | null,
  setProvider: (settings: SignInSettings) => sessionStorage.setItem(PROVIDER, JSON.stringify(settings)),
  clearProvider: () => sessionStorage.removeItem(PROVIDER),
  /** The audit name on a server that does not require tokens. */
  user: () => localStorage.getItem(USER) ?? 'console',
  setUser: (name: string) => localStorage.setItem(USER, name),
}

/** An input `pattern` for text that an HTTP header can carry. */
export const HEADER_PATTERN = '\\s*[!-~]+\\s*'
