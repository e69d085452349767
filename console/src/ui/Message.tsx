import { printable } from '../model/format'

/** A message from the server, which puts names and commands in backticks. */
export function Message({ text }: { text: string }) {
  return printable(text)
    .split(/`([^`\n]+)`/)
    .map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part))
}
