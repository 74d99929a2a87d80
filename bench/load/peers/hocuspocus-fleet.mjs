// One of several Hocuspocus servers on PostgreSQL and Redis. All settings are the defaults, so a document is stored 2 s
// after its last edit, and at least every 10 s.
import { Database } from '@hocuspocus/extension-database'
import { Redis } from '@hocuspocus/extension-redis'
import { Server } from '@hocuspocus/server'
import pg from 'pg'
import { host, at, store, bus } from './listen.mjs'

const pool = new pg.Pool({ connectionString: store })
await pool.query('CREATE TABLE IF NOT EXISTS documents (name text PRIMARY KEY, state bytea NOT NULL)')

const database = new Database({
  async fetch ({ documentName }) {
    const { rows } = await pool.query('SELECT state FROM documents WHERE name = $1', [documentName])
    return rows[0]?.state ?? null
  },
  async store ({ documentName, state }) {
    const upsert = 'INSERT INTO documents VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET state = excluded.state'
    await pool.query(upsert, [documentName, state])
  }
})
const { hostname, port } = new URL(bus)
const redis = new Redis({ host: hostname, port: Number(port) })

await new Server({ address: host, port: at, quiet: true, extensions: [redis, database] }).listen()
