import './embed.js'

export * from './slim.js'
