// The entry point in Node, which adds what only Node can do to that of the browser.

import { gunzipSync } from 'node:zlib'

import { allowSynchronousLoading } from './init.js'

allowSynchronousLoading((base64) => gunzipSync(Buffer.from(base64, 'base64')))

export * from './index.js'
