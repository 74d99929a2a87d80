// The path of libfaketime, or undefined. The `faketime` program is not asked, because it fails when a killed process has left
// a semaphore under its process id.
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

export const LIBRARY = ['', ...readdirSync('/usr/lib')].map(dir => join('/usr/lib', dir, 'faketime/libfaketimeMT.so.1')).find(existsSync)
