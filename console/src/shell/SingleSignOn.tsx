import { useMutation, useQuery } from '@tanstack/react-query'
import { errorMessage } from '../api/errors'
import type { SignInSettings } from '../api/session'
import { Button } from '../ui/Button'
import { Notice } from '../ui/Notice'

async function fetchSettings(): Promise<SignInSettings | null> {
  const response = await fetch('/auth/config')
  return response.ok ? ((await response.json()) as SignInSettings | null) : null
}

/** The button that leads to the identity provider. It shows nothing on a server without one. */
export function SingleSignOn() {
  const settings = useQuery({ queryKey: ['signInSettings'], queryFn: fetchSettings }).data
  const redirect = useMutation({
    async mutationFn(provider: SignInSettings) {
      const { signIn } = await import('../api/oidc')
      await signIn(provider, location.href)
    },
  })
  if (!settings) return null
  return (
    <>
      <Button variant="primary" onClick={() => redirect.mutate(settings)}>
        Continue with {new URL(settings.issuer).hostname}
      </Button>
      {redirect.error && (
        <Notice tone="bad" title="The identity provider cannot be reached">
          {errorMessage(redirect.error)}
        </Notice>
      )}
    </>
  )
}
