import { TextField } from '../ui/fields'

/** Read the chosen file with `configText`. */
export function ConfigFileFields({ hint }: { hint: string }) {
  return (
    <>
      <TextField label="File" name="file" type="file" required hint={hint} />
      <TextField label="Config" name="select" hint="Its name or key, if the file has several. This is --select." />
    </>
  )
}
