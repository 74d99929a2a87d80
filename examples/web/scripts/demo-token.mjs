// FOR THE DEMO ONLY: anyone gets a token for any name. A real backend takes the name from its own session.
import { createHmac } from 'node:crypto'

const LIFETIME_S = 3600

/** @param {object} value */
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url')

/** @type {(key: string, user: string) => string} */
export function signToken(key, user) {
  const right = /^guest/i.test(user) ? 'read' : 'write'
  const claims = { sub: user, [right]: ['notes/*'], exp: Math.floor(Date.now() / 1000) + LIFETIME_S }
  const content = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode(claims)}`
  return `${content}.${createHmac('sha256', key).update(content).digest('base64url')}`
}

/** @type {(key: string) => import('vite').Plugin} */
export function demoTokens(key) {
  /** @param {{ middlewares: import('vite').Connect.Server }} server */
  function addRoute({ middlewares }) {
    middlewares.use('/demo-token', (request, response) => {
      const user = new URLSearchParams(request.url?.split('?')[1]).get('user')
      response.writeHead(user ? 200 : 400).end(user ? signToken(key, user) : 'the parameter user is missing')
    })
  }
  return { name: 'demo-tokens', configureServer: addRoute, configurePreviewServer: addRoute }
}
