import { createContext, useContext } from 'react'
import type { Caller } from '../gen/muster/v1/admin_pb'
import type { Permission } from '../gen/muster/v1/types_pb'

export const CallerContext = createContext<Caller | undefined>(undefined)

/** Why the caller lacks a permission, or `undefined` if they have it. The server enforces it regardless. */
export function useDenial(permission: Permission | undefined): string | undefined {
  const caller = useContext(CallerContext)
  if (permission === undefined) return undefined
  const grant = caller?.grants.find((candidate) => candidate.permission === permission)
  return grant?.allowed ? undefined : grant?.reason || 'Your role does not allow this.'
}
