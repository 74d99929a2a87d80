// The entry point of the vaults in Node, for a program that imports nothing else of the package.

import './node.js'

export * from './vault.js'
