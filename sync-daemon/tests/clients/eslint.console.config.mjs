// The rules for the web console. Run ESLint in sync-daemon/server/src/api/console, with this file as its --config.
import js from '@eslint/js'
import globals from 'globals'

const markup = ['innerHTML', 'outerHTML', 'insertAdjacentHTML'].map(property => ({ property, message: 'Use setText.' }))

export default [
  js.configs.recommended,
  { languageOptions: { globals: globals.browser }, rules: { 'no-restricted-properties': ['error', ...markup] } },
]
