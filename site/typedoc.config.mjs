import manifest from '../js/package.json' with { type: 'json' }

const declarations = Object.values(manifest.exports).flatMap((entry) => entry.types ?? [])

export default {
  name: manifest.name,
  entryPoints: declarations.map((path) => path.replace('./dist/', '../js/src/').replace('.d.ts', '.ts')),
  tsconfig: '../js/tsconfig.json',
  readme: 'none',
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  skipErrorChecking: true,
  // Helper types appear in signatures without being exported.
  validation: { notExported: false },
  treatWarningsAsErrors: true,
  logLevel: 'Warn',
}
