import { RemedyKind as Kind, type Advice } from '../gen/muster/v1/types_pb'

/** The console's field or page for each remedy. A new kind in the API does not compile until it has one. */
const CONTROLS: Record<Exclude<Kind, Kind.UNSPECIFIED>, (value: string) => string> = {
  [Kind.FAMILY]: (owner) => `set Family to \`${owner}\``,
  [Kind.WHOLE_ROLE]: (owner) => `clear the filters and the selection, and set Family to \`${owner}\``,
  [Kind.BACKEND]: (name) => `set Backend to \`${name}\``,
  [Kind.ANY_BACKEND]: () => 'set Backend to one of its exporters or pipelines',
  [Kind.OTHER_NAME]: () => 'enter another name',
  [Kind.REPLACE]: () => 'tick Replace',
  [Kind.REVISION]: (number) => `set Revision to ${number}`,
  [Kind.ANSWER]: () => 'fill in its field',
  [Kind.SELECTOR]: () => 'filter by a selector',
  [Kind.MATCHING_AGENTS]: () => 'change the filters',
  [Kind.IMPORT]: () => 'on the Families page',
  [Kind.REPOSITORY]: () => 'make the change in its repository',
  [Kind.LIST_ROLLOUTS]: () => 'on the Rollouts page',
  [Kind.UNDO]: (family) => `on the page of ${family}`,
  [Kind.REACH]: () => 'from the full preview',
}

/** A server's message with the console's controls in place of flags. A remedy of a newer release keeps the server's text. */
export function describeAdvice({ parts }: Advice): string {
  const controls: Partial<Record<Kind, (value: string) => string>> = CONTROLS
  return parts.map(({ text, remedy, value }) => controls[remedy]?.(value) ?? text).join('')
}
