import { Columns3 } from 'lucide-react'
import { Button, Dialog, DialogTrigger, Popover } from 'react-aria-components'
import { Checkbox } from '../../ui/fields'
import { ATTRIBUTE_COLUMNS_MAX, attributeKeys, BUILT_IN_COLUMNS } from './columns'
import { useAttributeKeys } from './useAttributeKeys'

interface Props {
  ids: string[]
  onChange: (ids: string[]) => void
}

export function ColumnPicker(props: Props) {
  return (
    <DialogTrigger>
      <Button className="button">
        <Columns3 aria-hidden />
        Columns
      </Button>
      <Popover className="popover" placement="bottom end">
        <Choices {...props} />
      </Popover>
    </DialogTrigger>
  )
}

/** Mounted only while the popover is open, so that a closed picker requests no keys. */
function Choices({ ids, onChange }: Props) {
  const chosen = attributeKeys(ids)
  const keys = [...new Set([...chosen, ...useAttributeKeys().keys.map(({ key }) => key)])].sort()
  const checkbox = (id: string, label: string, full = false) => (
    <Checkbox
      key={id}
      label={label}
      checked={ids.includes(id)}
      disabled={full && !ids.includes(id)}
      onChange={(event) => onChange(event.target.checked ? [...ids, id] : ids.filter((other) => other !== id))}
    />
  )
  return (
    <Dialog aria-label="Columns">
      {BUILT_IN_COLUMNS.map(({ id, header }) => checkbox(id, header))}
      <small>Attributes and labels, up to {ATTRIBUTE_COLUMNS_MAX}</small>
      {keys.map((key) => checkbox(`@${key}`, key, chosen.length >= ATTRIBUTE_COLUMNS_MAX))}
    </Dialog>
  )
}
