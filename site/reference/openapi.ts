// The parts of OpenAPI that the page of routes shows.

export const METHODS = ['get', 'head', 'put', 'post', 'patch', 'delete'] as const

export interface Schema {
  $ref?: string
  description?: string
  type?: string | string[]
  const?: unknown
  enum?: unknown[]
  default?: unknown
  items?: Schema
  properties?: Record<string, Schema>
  additionalProperties?: Schema | boolean
  oneOf?: Schema[]
  anyOf?: Schema[]
  allOf?: Schema[]
}

/** A parameter, a request body or a response, or a reference to one. */
export interface Part {
  $ref?: string
  name?: string
  in?: string
  description?: string
  required?: boolean
  schema?: Schema
  headers?: Record<string, unknown>
  content?: Record<string, { schema?: Schema }>
}

export interface Operation {
  tags: string[]
  summary: string
  description?: string
  parameters?: Part[]
  requestBody?: Part
  responses: Record<string, Part>
}

export interface Document {
  info: { description: string }
  tags: { name: string; description: string }[]
  paths: Record<string, { parameters?: Part[] } & Partial<Record<(typeof METHODS)[number], Operation>>>
  components: { schemas: Record<string, Schema> } & Partial<
    Record<'parameters' | 'responses' | 'requestBodies', Record<string, Part>>
  >
}
