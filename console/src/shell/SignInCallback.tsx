import { useQuery } from '@tanstack/react-query'
import { errorMessage } from '../api/errors'
import { finishSignIn } from '../api/oidc'
import { Skeleton } from '../ui/Loaded'
import { Notice } from '../ui/Notice'

/** Where the identity provider sends the browser back to. */
export default function SignInCallback() {
  // A query runs once even if the component mounts twice, and a code works only once.
  const { error } = useQuery({
    queryKey: ['signInCallback'],
    async queryFn() {
      location.replace(await finishSignIn())
      return null
    },
    staleTime: Infinity,
    refetchOnWindowFocus: false,
  })
  return (
    <main className="centered">
      <title>Sign in · Muster</title>
      {error ? (
        <Notice tone="bad" title="The sign-in failed" action={<a href="/">Try again</a>}>
          {errorMessage(error)}
        </Notice>
      ) : (
        <Skeleton />
      )}
    </main>
  )
}
