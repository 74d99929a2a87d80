import './embed.js'

export * from './slim-react.js'
