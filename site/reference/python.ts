// The page of the Python API, from the declarations and docstrings of the package.

import { execFileSync } from 'node:child_process'

import { blocks } from '../markdown.ts'
import { sections, type Declaration } from './declarations.ts'

export function readPython(folder: string): Declaration[] {
  const json = execFileSync('python3', ['reference/read_python.py', folder], { encoding: 'utf8' })
  return JSON.parse(json) as Declaration[]
}

export function pythonPage(): string {
  return blocks(
    '# Python API',
    'These are the classes of the package `sync_daemon`. [Python](../apps/native/python.md) shows how an app uses them.',
    sections('python', readPython('../native/python/sync_daemon')),
  )
}
