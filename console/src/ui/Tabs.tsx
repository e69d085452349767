import { Link } from 'react-router'
import { useUrlState } from './hooks'

type Options = Record<string, string>

/** The option that a URL parameter names, or else the first. */
export function useTab<T extends Options>(param: string, options: T): keyof T {
  const value = useUrlState().get(param)
  return Object.hasOwn(options, value) ? value : (Object.keys(options)[0] ?? '')
}

export function Tabs({
  label,
  param,
  options,
  compact,
}: {
  label: string
  param: string
  options: Options
  compact?: boolean
}) {
  const url = useUrlState()
  const current = useTab(param, options)
  return (
    <nav className={compact ? 'segments' : 'tabs'} aria-label={label}>
      {Object.entries(options).map(([value, name]) => (
        <Link
          key={value}
          to={url.href({ [param]: value })}
          aria-current={value === current ? 'true' : undefined}
          preventScrollReset
        >
          {name}
        </Link>
      ))}
    </nav>
  )
}
