// The page of metrics, from the output of /metrics.

import { blocks, code, prose, table } from '../markdown.ts'

/** The values of these labels depend on the deployment. */
const OPEN_LABELS = new Set(['endpoint', 'peer', 'reason', 'version'])

interface Metric {
  name: string
  type: string
  help: string
  labels: Map<string, Set<string>>
}

function parse(scrape: string): Metric[] {
  const metrics = scrape
    .split(/^# HELP sync_daemon_/m)
    .slice(1)
    .map((section) => {
      const [, name, help, type, samples = ''] = /^(\w+) (.*)\n# TYPE \w+ (\w+)\n([^]*)/.exec(section) ?? []
      if (!name || !help || !type) throw new Error(`a metric lacks its HELP or TYPE: ${section}`)
      const labels = new Map<string, Set<string>>()
      for (const [, label = '', value = ''] of samples.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)) {
        if (label !== 'le') labels.set(label, (labels.get(label) ?? new Set<string>()).add(value))
      }
      return { name, type, help, labels }
    })
  return metrics.sort((a, b) => (a.name < b.name ? -1 : 1))
}

function row({ name, type, help, labels }: Metric): string[] {
  const described = [...labels].map(([label, values]) =>
    OPEN_LABELS.has(label) ? code(label) : `${code(label)} (${[...values].sort().map(code).join(', ')})`,
  )
  return [code(name), type, prose(help) + (labels.size > 0 ? ` By ${described.join(' and ')}.` : '')]
}

/** The daemon's Rust tests find the two tables by their first headers. */
export function metricsPage(ofDaemon: string, ofMember: string): string {
  const common = parse(ofDaemon)
  const added = parse(ofMember).filter(({ name }) => !common.some((metric) => metric.name === name))
  return blocks(
    '# Metrics',
    '`GET /metrics` returns these in the Prometheus text format. Each name has the prefix `sync_daemon_`.\n' +
      '[Monitoring](../production/monitoring.md) says which to watch.',
    '## All daemons',
    "The store's size and free space need a data directory, and the certificate's expiry needs TLS.",
    table(['metric', 'type', 'meaning'], common.map(row)),
    '## Daemons of a fleet',
    'A daemon with `--store` adds these. Those of the bus need `--bus`.',
    // The tests of 0.5.0 find the table by this header.
    table(['metric of a member', 'type', 'meaning'], added.map(row)),
  )
}
