import { Code } from '@connectrpc/connect'
import type { UseQueryResult } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { errorMessage, hasCode, isTransient } from '../api/errors'
import { sentence, timestamp } from '../model/format'
import { Button } from './Button'
import { Notice } from './Notice'

export function Skeleton() {
  return (
    <div className="skeleton" role="status" aria-label="Loading">
      <i />
      <i />
      <i />
    </div>
  )
}

function errorTitle(error: unknown): string {
  if (hasCode(error, Code.NotFound)) return 'Not found'
  return hasCode(error, Code.InvalidArgument) ? 'Invalid request' : 'Could not load this'
}

/** The loading, error and stale states of a query. */
export function Loaded<T>({ query, children }: { query: UseQueryResult<T>; children: (data: T) => ReactNode }) {
  const { data, error } = query
  if (data === undefined) {
    if (!error) return <Skeleton />
    if (hasCode(error, Code.PermissionDenied)) {
      return (
        <Notice tone="muted" title="Not available to your role">
          {sentence(errorMessage(error))}
        </Notice>
      )
    }
    return (
      <Notice
        tone="bad"
        title={errorTitle(error)}
        action={
          !hasCode(error, Code.InvalidArgument) && <Button onClick={() => void query.refetch()}>Try again</Button>
        }
      >
        {errorMessage(error)}
      </Notice>
    )
  }
  return (
    <>
      {error && (
        <p className="stale" role="status">
          Not updated since {timestamp(query.dataUpdatedAt)}
          {isTransient(error) ? '' : `: ${errorMessage(error)}`}
        </p>
      )}
      {children(data)}
    </>
  )
}
