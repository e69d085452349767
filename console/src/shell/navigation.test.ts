import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { CallerSchema } from '../gen/muster/v1/admin_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { GUIDES } from '../model/manual'
import { entryOf, navigation } from './navigation'

const menu = (fleetWide: boolean, ...permissions: Permission[]) =>
  navigation(
    create(CallerSchema, { grants: permissions.map((permission) => ({ permission, allowed: true, fleetWide })) }),
  )

test('at most ten entries lead to every page', () => {
  expect(menu(true, Permission.READ, Permission.MANAGE_TOKENS).length).toBeLessThanOrEqual(10)
  for (const page of GUIDES.keys()) expect(entryOf(`/${page}`), page).toBeDefined()
  expect(entryOf('/overlays/mask/edit')).toBe('Configs')
})

test('a role gets only the entries and tabs that it can read', () => {
  const tabs = (fleetWide: boolean, entry: string) =>
    menu(fleetWide, Permission.READ)
      .find(({ label }) => label === entry)
      ?.pages.map(({ label }) => label)
  expect(tabs(true, 'Settings')).toEqual(['Notifications', 'Cluster'])
  expect(tabs(false, 'Settings')).toBeUndefined()
  expect(tabs(false, 'Agents')).toEqual(['Agents', 'Usage', 'Versions'])
})
