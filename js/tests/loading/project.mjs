// An empty project outside the checkout, with the packed tarball installed.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const PACKAGE_DIR = fileURLToPath(new URL('../..', import.meta.url))

async function run(cwd, program, ...args) {
  // tsc prints its errors to standard output, which the message of a failure lacks.
  const { stdout } = await promisify(execFile)(program, args, { cwd }).catch(error => {
    throw new Error(error.message + error.stdout)
  })
  return stdout
}

export class Project {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'crdt-loading-')))

  /** Packs what is built, installs it without a registry, and returns the paths in the tarball. */
  async install() {
    const [packed] = JSON.parse(await run(PACKAGE_DIR, 'npm', 'pack', '--ignore-scripts', '--json', '--pack-destination', this.root))
    this.write({ 'package.json': '{ "type": "module" }' })
    const ws = join(PACKAGE_DIR, 'node_modules/ws')
    await run(this.root, 'npm', 'install', '--offline', '--ignore-scripts', '--install-links', '--no-audit', `./${packed.filename}`, ws)
    for (const name of ['use.mjs', 'server.mjs']) cpSync(new URL(name, import.meta.url), this.path(name))
    return packed.files.map(({ path }) => path)
  }

  /** Installs packages from the registry. */
  download(...packages) {
    return run(this.root, 'npm', 'install', '--ignore-scripts', '--install-links', '--no-audit', ...packages)
  }

  path(name) {
    return join(this.root, name)
  }

  write(files) {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(this.path(name)), { recursive: true })
      writeFileSync(this.path(name), content)
    }
  }

  /** Adds packages that the checkout has installed. */
  link(names) {
    for (const name of names) {
      const link = this.path(`node_modules/${name}`)
      mkdirSync(dirname(link), { recursive: true })
      symlinkSync(join(PACKAGE_DIR, 'node_modules', name), link)
    }
  }

  /** Runs Node in the project, and returns its output. */
  node(...args) {
    return run(this.root, process.execPath, ...args)
  }

  remove() {
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5 })
  }
}
