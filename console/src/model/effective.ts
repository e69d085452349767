import type { ConfigFile } from '../gen/muster/v1/agents_pb'

/** The entries that make up what runs. `raw` is a copy of the config before references are resolved. */
export const inEffect = (files: ConfigFile[]) => files.filter(({ name }) => files.length === 1 || name !== 'raw')
