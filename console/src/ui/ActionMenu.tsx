import { ChevronDown } from 'lucide-react'
import { useState } from 'react'
import { Button, Menu, MenuItem, MenuTrigger, Popover, Text } from 'react-aria-components'
import { useDenial } from '../api/caller'
import { ActionDialog, type ActionProps } from './Action'

/** Actions that are rarely needed, behind one button. */
export function ActionMenu({ actions }: { actions: ActionProps[] }) {
  const [chosen, setChosen] = useState<string>()
  const open = actions.find(({ label }) => label === chosen)
  return (
    <>
      <MenuTrigger>
        <Button className="button">
          More
          <ChevronDown aria-hidden />
        </Button>
        <Popover className="popover menu" placement="bottom end">
          <Menu>
            {actions.map((action) => (
              <Item key={action.label} action={action} onChoose={() => setChosen(action.label)} />
            ))}
          </Menu>
        </Popover>
      </MenuTrigger>
      {open && <ActionDialog {...open} onClose={() => setChosen(undefined)} />}
    </>
  )
}

function Item({ action, onChoose }: { action: ActionProps; onChoose: () => void }) {
  const blocker = useDenial(action.permission, action.wholeFleet) ?? action.disabledReason
  return (
    <MenuItem textValue={action.label} data-variant={action.variant} isDisabled={Boolean(blocker)} onAction={onChoose}>
      <Text slot="label">{action.label}</Text>
      {blocker && (
        <Text slot="description" elementType="small">
          {blocker}
        </Text>
      )}
    </MenuItem>
  )
}
