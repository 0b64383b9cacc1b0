/** Generates the OpenAPI document from the routes. */
import { z } from 'zod';
import { errorBody } from '../../api/fields.ts';
import { JOB_HEADER, jobView } from '../../api/jobs/jobs.ts';
import { ROLES } from '../../api/roles.ts';
import { SESSION_OPERATIONS } from '../../api/sessions.ts';
import { createRoute, type Route } from './routes.ts';

interface JsonSchema {
  properties?: Record<string, JsonSchema>;
  required?: string[];
  [key: string]: unknown;
}

type DocumentedRoute = Omit<Route, 'id'> & { id: string };

/** The first tag whose pattern matches the path after its version applies. */
const TAGS: readonly (readonly [name: string, description: string, pattern: RegExp])[] = [
  ['Monitoring', 'Probes, metrics, load and space', /^(healthz|readyz|metrics|diagnostics|usage)|(^|\/)load$/],
  ['Volumes', 'Volumes, snapshots and clones, with imports and exports', /^(volume|snapshots|files|imports|exports)/],
  ['Backups', 'Volume backups, and schedules for snapshots and backups', /^(backup|restore|schedules)/],
  ['Jobs', 'Long-running work', /^jobs/],
  ['Events', 'The changes in the cluster', /^events/],
  ['Maintenance', 'Garbage collection, scrubs and the object index', /^(gc|scrub|objects)/],
  ['Accounts', 'Object storage accounts, users and quotas', /^(accounts|users)/],
  ['Access', 'Tokens, browser sessions and the audit log', /^(tokens|whoami|sessions|audit)/],
  ['Cluster', 'Status, members, upgrades and backups', /^/],
];

const DESCRIPTION = `Every node serves this API on a Unix socket and, optionally, on TCP. A client of the socket is an \
admin. On TCP, a request needs a token or a browser session. The roles are ${ROLES.join(', ')}; each includes the ones \
before it, and \`x-role\` is the least role for an operation. Ids are strings, \
sizes are bytes, and times are ISO 8601.`;

const json = (schema: JsonSchema, type = 'application/json') => ({ [type]: { schema } });
const schemaRef = (name: string) => ({ $ref: `#/components/schemas/${name}` });
const responseRef = (name: keyof typeof FAILURES) => ({ $ref: `#/components/responses/${name}` });
const header = (description: string) => ({ description, schema: { type: 'string' } });

const FAILURES = {
  Invalid: 'The request is invalid: `invalid-argument`',
  Unauthenticated: 'The browser session has ended: `forbidden`',
  Forbidden: 'The token is missing, wrong, expired or revoked, or its role is too low: `forbidden`',
  NotFound: 'Something that the request names does not exist: `not-found`',
  Conflict: 'The request conflicts with the current state: `exists`, `in-use`, `conflict`, `cancelled` and others',
  Unavailable: 'There is no quorum, or a node is unreachable or busy. The request had no effect: `unavailable`',
  Failed: 'Any other error. After `timeout`, the request may or may not have taken effect',
};

function schemaOf(type: z.ZodType, io: 'input' | 'output'): JsonSchema {
  const { $schema: _dialect, ...schema } = z.toJSONSchema(type, { io, unrepresentable: 'any' }) as JsonSchema;
  return schema;
}

function parametersOf(type: z.ZodType, place: 'path' | 'query') {
  const { properties = {}, required = [] } = schemaOf(type, 'input');
  return Object.entries(properties).map(([name, schema]) => ({
    name,
    in: place,
    required: required.includes(name),
    schema,
  }));
}

function headerParametersOf({ kind }: DocumentedRoute) {
  if (kind === 'job')
    return [{ name: 'Prefer', in: 'header', ...header('`respond-async` returns the job at once, with status 202') }];
  return kind === 'events' ? [{ name: 'Last-Event-ID', in: 'header', ...header('Resumes after this event') }] : [];
}

function successesOf({ kind, status, responseSchema }: DocumentedRoute): object {
  const response = responseSchema();
  const schema = schemaOf(response, 'output');
  if (kind === 'events') {
    const description = 'Server-sent events. The schema is that of the `data` of a message without a name';
    return { [status]: { description, content: json(schema, 'text/event-stream') } };
  }
  if (kind === 'stream') {
    const description =
      'One line of JSON; the response stays open. If the job is cancelled, a line with an error follows';
    const headers = { [JOB_HEADER]: header('The id of the job') };
    return { [status]: { description, headers, content: json(schema, 'application/x-ndjson') } };
  }
  const accepted = {
    description: 'The job has started. Its `result` will be the response of the blocking request',
    headers: { Location: header('The path of the job') },
    content: json(schemaRef('Job')),
  };
  return { [status]: { description: 'Success', content: json(schema) }, ...(kind === 'job' && { 202: accepted }) };
}

function failuresOf({ method, path }: DocumentedRoute): object {
  const isChange = method !== 'GET';
  return {
    400: responseRef('Invalid'),
    401: responseRef('Unauthenticated'),
    403: responseRef('Forbidden'),
    ...((isChange || path.includes(':')) && { 404: responseRef('NotFound') }),
    ...(isChange && { 409: responseRef('Conflict') }),
    503: responseRef('Unavailable'),
    default: responseRef('Failed'),
  };
}

function tagsOf(path: string): string[] {
  return [TAGS.find(([, , pattern]) => pattern.test(path.replace(/^(\/v1)?\//, '')))![0]];
}

function operationOf(route: DocumentedRoute) {
  const { id, path, summary, role } = route;
  const { params, query, body } = route.inputSchemas();
  const requestBody = !(body instanceof z.ZodUndefined) && {
    required: !body.safeParse(undefined).success,
    content: json(schemaOf(body, 'input')),
  };
  return {
    operationId: id,
    summary,
    description: `Needs the role \`${role}\`.`,
    tags: tagsOf(path),
    'x-role': role,
    parameters: [...parametersOf(params, 'path'), ...parametersOf(query, 'query'), ...headerParametersOf(route)],
    ...(requestBody && { requestBody }),
    responses: { ...successesOf(route), ...failuresOf(route) },
  };
}

/** The routes that are not in the contract, because the server itself responds to them. */
function serverPaths(): Record<string, Record<string, object>> {
  const get = (
    path: string,
    operationId: string,
    summary: string,
    content: object,
    fields: object,
    failures: object,
  ) => ({
    [path]: {
      get: {
        operationId,
        summary,
        tags: tagsOf(path),
        ...fields,
        responses: { 200: { description: 'Success', content }, 400: responseRef('Invalid'), ...failures },
      },
    },
  });
  const status = (value: string) => json(schemaOf(z.object({ status: z.literal(value) }), 'output'));
  const forAll = { description: 'Needs no token.', security: [] };
  const forReaders = { description: 'Needs the role `reader`.', 'x-role': 'reader' };
  const unauthenticated = { 401: responseRef('Unauthenticated'), 403: responseRef('Forbidden') };
  const [text, object] = [json({ type: 'string' }, 'text/plain'), json({ type: 'object' })];
  return {
    ...get('/healthz', 'checkAlive', 'Check that the process runs', status('alive'), forAll, {}),
    ...get('/readyz', 'checkReady', 'Check that the node has a lease', status('ready'), forAll, {
      503: responseRef('Unavailable'),
    }),
    ...get('/metrics', 'metrics', "Get the node's metrics in the Prometheus format", text, forReaders, unauthenticated),
    ...get('/v1/openapi.json', 'openApi', 'Get this document', object, forReaders, unauthenticated),
  };
}

export function openApiDocument(routes: readonly Route[], version: string): object {
  const sessions = Object.entries(SESSION_OPERATIONS).map(([id, operation]) => createRoute(id, operation));
  const paths = serverPaths();
  for (const route of [...routes, ...sessions]) {
    const path = route.path.replace(/:(\w+)/g, '{$1}');
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf(route) };
  }
  const failures = Object.entries(FAILURES).map(([name, description]) => [
    name,
    { description, content: json(schemaRef('Error')) },
  ]);
  return {
    openapi: '3.1.0',
    info: {
      title: 'Archipelago admin API',
      description: DESCRIPTION,
      version,
      license: { name: 'Apache 2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/', description: 'The node that serves this document' }],
    tags: TAGS.map(([name, description]) => ({ name, description })),
    components: {
      schemas: { Error: schemaOf(z.object({ error: errorBody(z) }), 'output'), Job: schemaOf(jobView(z), 'output') },
      responses: Object.fromEntries(failures),
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', description: 'Required on TCP, but not on the Unix socket' },
        session: {
          type: 'apiKey',
          in: 'header',
          name: 'X-Archipelago-Session',
          description: 'The secret of a browser session, in place of the token',
        },
      },
    },
    security: [{}, { token: [] }, { session: [] }],
    paths,
  };
}
