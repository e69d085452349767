/** As in the CLI. The start of a UID is a time, which agents can share. */
const UID_END = 8

interface Named {
  uid: string
  name: string
}

/** `web-1 (…1d3b5f70)` if another of the `listed` agents has the same name. */
export const distinctName = ({ uid, name }: Named, listed: Named[]) =>
  listed.some((other) => other.name === name && other.uid !== uid) ? `${name} (…${uid.slice(-UID_END)})` : name
