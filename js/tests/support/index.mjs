// The daemon's own client tests have the support for real daemons.
export { defer } from '../../../sync-daemon/tests/clients/support/cleanup.mjs'
export { BINARY, Daemon, daemonWithKeys, ring } from '../../../sync-daemon/tests/clients/support/daemon.mjs'
export { Relay } from '../../../sync-daemon/tests/clients/support/relay.mjs'
export { DEADLINE_MS, until } from '../../../sync-daemon/tests/clients/support/wait.mjs'
