import { Code } from '@connectrpc/connect'
import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { call, rpc } from '../api/client'
import { errorMessage, hasCode } from '../api/errors'
import { queryClient } from '../api/query'
import { HEADER_PATTERN, session } from '../api/session'
import logo from '../assets/logo.svg'
import { Button } from '../ui/Button'
import { TextField } from '../ui/fields'
import { Notice } from '../ui/Notice'
import { SingleSignOn } from './SingleSignOn'

const REFUSED = 'This token was not accepted. Check that it is a complete operator token, and not expired or revoked.'

/** `refusal` is why the server did not accept this tab's credentials. */
export function SignIn({ refusal }: { refusal: string }) {
  const [token, setToken] = useState('')
  const [expired] = useState(() => session.token() !== null)
  const [hadSignedIn] = useState(() => session.provider() !== null)
  const signIn = useMutation({
    async mutationFn() {
      session.clearProvider()
      session.setToken(token.trim())
      await call(rpc.getCaller, {})
    },
    // The cache may hold what the previous token was allowed to see.
    onSuccess: () => queryClient.resetQueries(),
    onError: session.clearToken,
  })

  return (
    <main className="centered">
      <title>Sign in · Muster</title>
      <form
        className="card card-body sign-in"
        onSubmit={(event) => {
          event.preventDefault()
          signIn.mutate()
        }}
      >
        <img src={logo} alt="" width={36} height={36} />
        <h1>Sign in to Muster</h1>
        {expired && signIn.isIdle && <Notice tone="warn">Your token is no longer valid.</Notice>}
        {hadSignedIn && signIn.isIdle && <Notice tone="warn">{refusal}</Notice>}
        <SingleSignOn />
        <TextField
          label="Operator token"
          hint="The first token is in admin.token in the server's data directory. This tab keeps the token until you close it."
          type="password"
          required
          autoFocus
          pattern={HEADER_PATTERN}
          value={token}
          onChange={(event) => setToken(event.target.value)}
        />
        {signIn.error && (
          <Notice tone="bad">
            {hasCode(signIn.error, Code.Unauthenticated) ? REFUSED : errorMessage(signIn.error)}
          </Notice>
        )}
        <Button
          type="submit"
          variant="primary"
          disabledReason={signIn.isPending ? 'Waiting for the server.' : undefined}
        >
          Sign in
        </Button>
      </form>
    </main>
  )
}
