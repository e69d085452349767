import { createContext, useContext } from 'react'
import type { Caller } from '../gen/muster/v1/admin_pb'
import type { Permission } from '../gen/muster/v1/types_pb'

export const CallerContext = createContext<Caller | undefined>(undefined)

/** A token that a signed-in operator created acts as `PERSON via TOKEN`. */
const person = (actor: string) => actor.split(' via ')[0]

/** Why the caller cannot approve a revision of this author, or `undefined` if that is someone else. */
export function useAuthorDenial(author: string | undefined): string | undefined {
  const caller = useContext(CallerContext)
  const isOwn = caller && author && person(caller.name) === person(author)
  return isOwn ? 'You wrote this revision, so another operator must approve it.' : undefined
}

/** Why the caller lacks a permission, or `undefined` if they have it. The server enforces it regardless. */
export function denial(caller: Caller | undefined, permission: Permission | undefined): string | undefined {
  if (permission === undefined) return undefined
  const grant = caller?.grants.find((candidate) => candidate.permission === permission)
  return grant?.allowed ? undefined : grant?.reason || 'Your role does not allow this.'
}

export const useDenial = (permission: Permission | undefined) => denial(useContext(CallerContext), permission)

/** The caller's teams, if every role is limited to one. Empty for a caller who can read the whole fleet. */
export function teamsOf({ roles }: Pick<Caller, 'roles'>): string[] {
  const teams = roles.map((role) => role.split('@')[1] ?? '')
  return teams.includes('') ? [] : [...new Set(teams)]
}

export const useTeams = () => teamsOf(useContext(CallerContext) ?? { roles: [] })
