// The server of automerge-repo, as a child process with all documents in memory. It sends its parent their URLs and its port.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'

import { Repo } from '@automerge/automerge-repo'
import { WebSocketServerAdapter } from '@automerge/automerge-repo-network-websocket'
import { WebSocketServer } from 'ws'

import { noteOf } from './notes.js'

const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
await once(server, 'listening')
const repo = new Repo({ network: [new WebSocketServerAdapter(server as never)], sharePolicy: () => Promise.resolve(false) })
const urls = Array.from({ length: Number(process.argv[2]) }, (_, index) => repo.create(noteOf(index)).url)
process.send?.({ urls, port: (server.address() as AddressInfo).port })
