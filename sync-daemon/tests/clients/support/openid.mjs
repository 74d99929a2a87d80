// A real OpenID provider on loopback, and a user who signs in there with the authorization code flow.
import assert from 'node:assert/strict'
import { createHash, generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import Provider from 'oidc-provider'
import { defer } from './cleanup.mjs'

const CLIENT = { client_id: 'web', redirect_uri: 'http://127.0.0.1/signed-in' }

/** Starts a provider whose access tokens are for the audience `sync`, and have the claims in `users[sub]`. */
export async function openIdProvider(t, users) {
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close().closeAllConnections())
  const issuer = `http://127.0.0.1:${server.address().port}`
  const provider = new Provider(issuer, {
    clients: [{ client_id: CLIENT.client_id, redirect_uris: [CLIENT.redirect_uri], token_endpoint_auth_method: 'none' }],
    jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
    cookies: { keys: [randomUUID()] },
    ttl: { AccessToken: 3600, Grant: 3600, IdToken: 3600, Interaction: 3600, Session: 3600 },
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
    extraTokenClaims: (_, token) => users[token.accountId],
    features: {
      devInteractions: { enabled: false },
      resourceIndicators: {
        defaultResource: () => 'urn:example:sync',
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: 'sync', audience: 'sync', accessTokenFormat: 'jwt', jwt: { sign: { alg: 'PS256' } } }),
      },
    },
  })
  const handle = provider.callback()
  server.on('request', (request, response) => request.url.startsWith('/interaction/') ? logIn(provider, request, response) : handle(request, response))
  return { issuer, signIn: user => signIn(issuer, user) }
}

/** The provider's sign-in page, which believes the name that it is given. */
async function logIn(provider, request, response) {
  const { params } = await provider.interactionDetails(request, response)
  const grant = new provider.Grant({ accountId: params.login_hint, clientId: params.client_id })
  grant.addOIDCScope('openid')
  grant.addResourceScope(params.resource, 'sync')
  await provider.interactionFinished(request, response, { login: { accountId: params.login_hint }, consent: { grantId: await grant.save() } })
}

/** Returns the provider's answer with the tokens. */
async function signIn(issuer, user) {
  const verifier = randomUUID() + randomUUID()
  const challenge = { code_challenge: createHash('sha256').update(verifier).digest('base64url'), code_challenge_method: 'S256' }
  let url = new URL(`${issuer}/auth?${new URLSearchParams({ ...CLIENT, ...challenge, response_type: 'code', scope: 'openid sync', login_hint: user })}`)
  const cookies = []
  while (url.origin === issuer) {
    const response = await fetch(url, { redirect: 'manual', headers: { cookie: cookies.join('; ') } })
    assert.equal(response.status, 303, await response.text())
    cookies.unshift(...response.headers.getSetCookie().map(cookie => cookie.split(';')[0]))
    url = new URL(response.headers.get('location'), url)
  }
  const body = new URLSearchParams({ ...CLIENT, grant_type: 'authorization_code', code: url.searchParams.get('code'), code_verifier: verifier })
  const response = await fetch(`${issuer}/token`, { method: 'POST', body })
  assert.equal(response.status, 200)
  return response.json()
}
