// File operations that the stores in Node share.

import { mkdir, open, readdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

import { forEach } from '../tasks.js'

/** How many files are open at a time in one operation. */
export const WIDTH = 16
const MAX_LISTINGS = 100
/** The modes of all that is created. Only the owner has access. */
export const [FILE_MODE, DIRECTORY_MODE] = [0o600, 0o700]

export async function unlessMissing<Result>(operation: Promise<Result>): Promise<Result | undefined> {
  try {
    return await operation
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

export async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return // which cannot open a directory
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}

export async function createDirectory(path: string): Promise<void> {
  const outermost = await mkdir(path, { recursive: true, mode: DIRECTORY_MODE })
  if (outermost === undefined) return
  for (let created = path; created.length >= outermost.length; created = dirname(created))
    await syncDirectory(dirname(created))
}

/** The files of a directory that have this extension, as they were at one moment, in order. Known ones are only listed. */
export async function readFiles(
  directory: string,
  extension: string,
  isKnown: (stem: string) => boolean,
): Promise<Map<string, Uint8Array | undefined>> {
  const found = new Map<string, Uint8Array | undefined>()
  // Another process may compact meanwhile. Its snapshot exists before the records vanish, so the next listing has it.
  for (let round = 0; round < MAX_LISTINGS; round++) {
    const files = (await unlessMissing(readdir(directory))) ?? []
    const stems = new Set(
      files.filter((file) => file.endsWith(extension)).map((file) => file.slice(0, -extension.length)),
    )
    for (const stem of found.keys()) if (!stems.has(stem)) found.delete(stem)
    await forEach(
      [...stems].filter((stem) => !found.has(stem)),
      WIDTH,
      async (stem) => {
        const bytes = isKnown(stem)
          ? undefined
          : await unlessMissing(readFile(join(directory, stem + extension)))
        if (bytes !== undefined || isKnown(stem)) found.set(stem, bytes)
      },
    )
    if (found.size === stems.size) return new Map([...found].sort(([a], [b]) => (a < b ? -1 : 1)))
  }
  throw new Error(`a file in ${directory} is listed but cannot be found`)
}
