// Takes away the access of other users to a store in Node. Earlier releases and copying programs leave it readable.

import { constants } from 'node:fs'
import { lstat, open, readdir, realpath } from 'node:fs/promises'
import { join } from 'node:path'

import { messageOf } from '../status.js'
import { DIRECTORY_MODE, FILE_MODE, unlessMissing } from './disk.js'
import { isOldDirectoryName } from './old-directories.js'

const OF_OTHERS = 0o077
/** The sticky and set-group-id bits, which mark a directory that users share on purpose, such as `/tmp`. */
const SHARED = 0o3000
const TABLES = ['accounts', 'data', 'ended']
const OWN_FILE = /\.(record|json|tmp|name|damaged)$/

/** It leaves alone what the package has not made, since `directory` may be that of the app. A failure is only a warning. */
export async function makePrivate(directory: string): Promise<void> {
  if (process.platform === 'win32') return // which has no such modes
  try {
    const path = await unlessMissing(realpath(directory))
    if (path === undefined) return
    const store = join(path, 'store')
    const tightenTable = (name: string) => tightenIf(TABLES.includes(name), join(store, name))
    await tightenContainer(path, (name) =>
      name === 'store'
        ? tightenContainer(store, tightenTable)
        : tightenIf(isOldDirectoryName(name), join(path, name)),
    )
  } catch (error) {
    process.emitWarning(`other users may be able to read ${directory}: ${messageOf(error)}`)
  }
}

/** Tightens a directory if `tightenEntry` has found all its entries to be ours, and returns whether they are. */
async function tightenContainer(
  path: string,
  tightenEntry: (name: string) => Promise<boolean>,
): Promise<boolean> {
  const details = await unlessMissing(lstat(path))
  if (!details?.isDirectory()) return false
  const areOurs = await Promise.all((await readdir(path)).map(tightenEntry))
  if (areOurs.length === 0 || areOurs.includes(false)) return false
  const isShared = (details.mode & SHARED) !== 0 || details.uid !== process.geteuid?.()
  if (!isShared && (details.mode & OF_OTHERS) !== 0) await setMode(path, DIRECTORY_MODE)
  return true
}

async function tightenIf(isOurs: boolean, path: string): Promise<boolean> {
  if (isOurs) await tighten(path)
  return isOurs
}

async function tighten(path: string): Promise<void> {
  const details = await unlessMissing(lstat(path))
  // A directory is tightened after its content, so one that is private needs no look inside at each start.
  if (details === undefined || (details.mode & OF_OTHERS) === 0) return
  if (details.isDirectory()) {
    for (const name of (await unlessMissing(readdir(path))) ?? []) await tighten(join(path, name))
    await setMode(path, DIRECTORY_MODE)
  } else if (details.isFile() && OWN_FILE.test(path)) await setMode(path, FILE_MODE)
}

/** Unlike `chmod`, it does not follow a link that has taken the place of the file meanwhile. */
async function setMode(path: string, mode: number): Promise<void> {
  const file = await unlessMissing(open(path, constants.O_RDONLY | constants.O_NOFOLLOW))
  try {
    await file?.chmod(mode)
  } finally {
    await file?.close()
  }
}
