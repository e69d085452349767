import type { ComponentProps } from 'react'
import { Focusable, Tooltip, TooltipTrigger } from 'react-aria-components'
import { Link } from 'react-router'

export type Variant = 'default' | 'primary' | 'danger' | 'quiet'

interface Props extends Omit<ComponentProps<'button'>, 'disabled'> {
  variant?: Variant
  /** Disables the button. It stays focusable, so that keyboard users can read the reason too. */
  disabledReason?: string
}

export function Button({ variant = 'default', disabledReason, onClick, type = 'button', ...props }: Props) {
  return (
    <TooltipTrigger delay={150} isDisabled={!disabledReason}>
      <Focusable>
        <button
          {...props}
          type={type}
          className="button"
          data-variant={variant}
          aria-disabled={disabledReason ? true : undefined}
          aria-description={disabledReason}
          onClick={disabledReason ? (event) => event.preventDefault() : onClick}
        />
      </Focusable>
      <Tooltip className="tooltip" offset={6}>
        {disabledReason}
      </Tooltip>
    </TooltipTrigger>
  )
}

export function LinkButton({ to, ...props }: Pick<Props, 'variant' | 'disabledReason' | 'children'> & { to: string }) {
  if (props.disabledReason) return <Button {...props} />
  return (
    <Link to={to} className="button" data-variant={props.variant ?? 'default'}>
      {props.children}
    </Link>
  )
}
