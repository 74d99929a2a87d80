// The page of HTTP routes, from the OpenAPI document.

import { blocks, code, prose, table } from '../markdown.ts'
import { METHODS, type Document, type Operation, type Part, type Schema } from './openapi.ts'

const anchor = (heading: string) =>
  `#${heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')}`
const distinct = (rows: string[][]) => [...new Map(rows.map((row) => [row.join(), row])).values()]
const literal = (value: unknown) => code(typeof value === 'string' ? value : JSON.stringify(value))

function typeOf(schema: Schema = {}): string {
  const name = schema.$ref?.split('/').at(-1)
  if (name) return `[${name}](${anchor(name)})`
  if ('const' in schema) return literal(schema.const)
  if (schema.enum) return schema.enum.map(literal).join(' or ')
  const choices = schema.oneOf ?? schema.anyOf
  if (choices) return [...new Set(choices.map((choice) => typeOf(choice)))].join(' or ')
  if (schema.allOf) return schema.allOf.map((part) => typeOf(part)).join(' and ')
  if (schema.items) return `array of ${typeOf(schema.items)}`
  if (schema.properties) return `{ ${Object.keys(schema.properties).map(code).join(', ')} }`
  if (typeof schema.additionalProperties === 'object') return `map of ${typeOf(schema.additionalProperties)}`
  return [schema.type ?? 'any'].flat().join(' or ')
}

function meaning(description = '', schema: Schema = {}, isRequired = false): string {
  const fallback = 'default' in schema && `Default: ${literal(schema.default)}.`
  return [isRequired && 'Required.', prose(description), fallback].filter(Boolean).join(' ')
}

/** The rows for the fields of a schema, with those of nested objects under dotted names. */
function fields(schema: Schema, prefix = ''): string[][] {
  if (schema.items) return fields(schema.items, `${prefix}[]`)
  const own = Object.entries(schema.properties ?? {}).flatMap(([key, field]) => {
    const name = prefix ? `${prefix}.${key}` : key
    return [[code(name), typeOf(field), meaning(field.description, field)], ...fields(field, name)]
  })
  const parts = schema.oneOf ?? schema.anyOf ?? schema.allOf ?? []
  return distinct([...own, ...parts.flatMap((part) => fields(part, prefix))])
}

function media({ content = {} }: Part): string {
  return Object.entries(content)
    .map(([type, { schema }]) => `${code(type)}${schema ? `: ${typeOf(schema)}` : ''}`)
    .join('<br>')
}

function resolve(document: Document, part: Part): Part {
  const [, , kind, name = ''] = part.$ref?.split('/') ?? []
  return kind
    ? { ...document.components[kind as 'parameters' | 'responses' | 'requestBodies']?.[name], ...part }
    : part
}

type Response = Part & { status: string }

const responsesOf = (document: Document, operation: Operation): Response[] =>
  Object.entries(operation.responses).map(([status, part]) => ({ status, ...resolve(document, part) }))

/** These are described once, at the end of the page. */
const isCommonError = ({ status, $ref }: Response) => $ref !== undefined && status >= '400'

function responseTable(responses: Response[]): string {
  const rows = responses.map((response) => {
    const headers = Object.keys(response.headers ?? {})
      .map(code)
      .join(', ')
    return [
      response.status,
      meaning(response.description) + (headers && ` Headers: ${headers}.`),
      media(response),
    ]
  })
  return table(['status', 'meaning', 'body'], distinct(rows))
}

function parameterRow({ name = '', in: place = '', schema, description, required }: Part): string[] {
  return [`${code(name)} (${place})`, typeOf(schema), meaning(description, schema, required)]
}

function section(document: Document, route: string, operation: Operation): string {
  const parameters = operation.parameters?.map((part) => resolve(document, part)) ?? []
  const body = operation.requestBody && resolve(document, operation.requestBody)
  const responses = responsesOf(document, operation)
  const errors = responses.filter(isCommonError).map(({ status }) => status)
  return blocks(
    `### ${code(route)}`,
    prose(`${operation.summary}. ${operation.description ?? ''}`.trim()),
    table(['parameter', 'type', 'meaning'], parameters.map(parameterRow)),
    body && blocks(body.description && prose(body.description), table(['request body'], [[media(body)]])),
    responseTable(responses.filter((response) => !isCommonError(response))),
    errors.length > 0 ? `[Errors](#errors): ${errors.join(', ')}.` : '',
  )
}

export function routesPage(json: string): string {
  const document = JSON.parse(json) as Document
  const routes = Object.entries(document.paths).flatMap(([path, item]) =>
    METHODS.flatMap((method) => {
      const operation = item[method]
      if (!operation) return []
      const parameters = [...(item.parameters ?? []), ...(operation.parameters ?? [])]
      return { ...operation, parameters, route: `${method.toUpperCase()} ${path}` }
    }),
  )
  const groups = document.tags.map(({ name, description }) => {
    const own = routes.filter(({ tags }) => tags.includes(name))
    const overview = table(
      ['route', 'purpose'],
      own.map(({ route, summary }) => [`[${code(route)}](${anchor(route)})`, prose(summary)]),
    )
    return blocks(
      `## ${name}`,
      prose(description),
      overview,
      ...own.map((operation) => section(document, operation.route, operation)),
    )
  })
  const schemas = Object.entries(document.components.schemas).map(([name, schema]) => {
    const rows = fields(schema)
    const content = rows.length > 0 ? table(['field', 'type', 'meaning'], rows) : `Type: ${typeOf(schema)}.`
    return blocks(`### ${name}`, meaning(schema.description), content)
  })
  const errors = routes.flatMap((operation) => responsesOf(document, operation)).filter(isCommonError)
  return blocks(
    '# HTTP routes',
    'This is the OpenAPI document that each daemon serves at `/v1/openapi.json`, from which you can generate a client.\n' +
      '[The backend API](../backend/api.md) has examples.',
    prose(document.info.description),
    ...groups,
    '## Errors',
    responseTable(errors.sort((a, b) => Number(a.status) - Number(b.status))),
    '## Schemas',
    ...schemas,
  )
}
