import { createContext, useContext } from 'react'
import type { Caller } from '../gen/muster/v1/admin_pb'
import { Permission } from '../gen/muster/v1/types_pb'

export const CallerContext = createContext<Caller | undefined>(undefined)

/** A token that a signed-in operator created acts as `PERSON via TOKEN`. */
const person = (actor: string) => actor.split(' via ')[0]

export function useIsCaller(actor: string | undefined): boolean {
  const caller = useContext(CallerContext)
  return Boolean(caller && actor && person(caller.name) === person(actor))
}

/** Why the caller cannot approve a revision of this author, or `undefined` if that is someone else. */
export function useAuthorDenial(author: string | undefined): string | undefined {
  return useIsCaller(author) ? 'You wrote this revision, so another operator must approve it.' : undefined
}

/**
 * Why the caller lacks a permission, or `undefined` if they have it. The server enforces it regardless.
 * With `wholeFleet`, a role that is limited to a team does not count.
 */
export function denial(caller: Caller | undefined, permission: Permission | undefined, wholeFleet = false) {
  const grant = caller?.grants.find((candidate) => candidate.permission === (permission ?? Permission.READ))
  if (permission !== undefined && !grant?.allowed) return grant?.reason || 'Your role does not allow this.'
  if (!wholeFleet || !grant || grant.fleetWide) return undefined
  return 'This concerns the whole fleet. Ask an operator whose role is not limited to a team.'
}

export const useDenial = (permission: Permission | undefined, wholeFleet?: boolean) =>
  denial(useContext(CallerContext), permission, wholeFleet)

/** Why the caller cannot change overlays, policies and plans, which belong to no team. */
export const useFleetEditDenial = () => useDenial(Permission.EDIT, true)

/** The caller's teams, if every role is limited to one. Empty for a caller who can read the whole fleet. */
export const useTeams = () => useContext(CallerContext)?.teams ?? []

export const useReadsFleet = () => useTeams().length === 0
