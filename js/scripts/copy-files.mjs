// Copies the files of the package that tsc does not write.
import { cpSync, readFileSync, writeFileSync } from 'node:fs'

cpSync('src/generated', 'dist/generated', { recursive: true })

// Users never dispose of these classes, and their compiler may not know the symbol.
for (const declarations of ['dist/generated/bindings.d.ts', 'dist/generated/vault-bindings.d.ts']) {
  writeFileSync(declarations, readFileSync(declarations, 'utf8').replace(/^ *\[Symbol\.dispose\].*\n/gm, ''))
}

// npm would leave symbolic links out of the tarball.
for (const name of ['LICENSE-APACHE', 'LICENSE-MIT']) cpSync(`../${name}`, name)
