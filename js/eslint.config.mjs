import js from '@eslint/js'
import globals from 'globals'
import typescript from 'typescript-eslint'

const TYPESCRIPT = ['**/*.{ts,tsx}']

export default [
  // The benchmark has its own dependencies and its own lint script.
  { ignores: ['dist', 'src/generated', 'wasm', 'bench'] },
  js.configs.recommended,
  ...typescript.configs.strictTypeChecked.map((config) => ({ ...config, files: TYPESCRIPT })),
  { files: TYPESCRIPT, languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname } } },
  // React's event handlers are usually arrow functions without braces.
  { files: ['**/*.tsx'], rules: { '@typescript-eslint/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }] } },
  // In the tests of types, an annotation or a wrong argument is the assertion.
  {
    files: ['tests/types/**'],
    rules: { '@typescript-eslint/no-unnecessary-type-annotations': 'off', '@typescript-eslint/no-base-to-string': 'off' },
  },
  // Tests run in Node, and pass functions to the browser.
  { files: ['**/*.mjs'], languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser } } },
]
