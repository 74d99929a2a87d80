// Reads the first layout in Node, which had a directory for each document.

import { createHash } from 'node:crypto'
import { readdir, rm, rmdir } from 'node:fs/promises'
import { join } from 'node:path'

import { readFiles, unlessMissing } from './disk.js'
import type { OldCopy } from './store.js'

export function oldDirectoryName(name: string): string {
  const hint = name
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '_')
    .slice(0, 40)
  return `${hint}-${createHash('sha256').update(name).digest('hex').slice(0, 32)}`
}

export const isOldDirectoryName = (name: string): boolean => /^[a-z0-9_]{1,40}-[0-9a-f]{32}$/.test(name)

/** Lists the old directories by their names. */
export async function oldDirectories(parent: string): Promise<Map<string, OldCopy>> {
  const entries = (await unlessMissing(readdir(parent, { withFileTypes: true }))) ?? []
  const found = entries.filter((entry) => entry.isDirectory() && isOldDirectoryName(entry.name))
  return new Map(found.map(({ name }) => [name, oldDirectory(join(parent, name))]))
}

function oldDirectory(path: string): OldCopy {
  const files: string[] = []
  const readAll = async (extension: string) => {
    const found = await readFiles(path, extension, () => false)
    for (const key of found.keys()) files.push(key + extension)
    return found as Map<string, Uint8Array>
  }
  return {
    name: undefined,
    read: async () => ({ records: await readAll('.record'), damaged: await readAll('.damaged') }),
    // A process with an earlier version of the package may have added records since, which move at the next start.
    async remove() {
      for (const file of files.reverse()) await rm(join(path, file), { force: true })
      await rmdir(path).catch(() => undefined)
    },
  }
}
