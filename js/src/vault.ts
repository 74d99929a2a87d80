import './embed.js'

export * from './slim-vault.js'
