/** The operations of the contract with their schemas instantiated, for validation and for the OpenAPI document. */
import { z } from 'zod';
import { OPERATIONS, type OperationId } from '../../api/admin.ts';
import { type Operation, SCHEMA_HINT } from '../../api/operation.ts';
import { ArchipelagoError } from '../../base/index.ts';

export type Route = ReturnType<typeof createRoute<OperationId>>;

export function createRoute<Id extends string>(id: Id, operation: Operation) {
  const { route, summary, role = 'admin', kind = 'request', status = 200, ...schemas } = operation;
  const [method, path] = route.split(' ') as [string, string];
  const params = schemas.params?.(z) ?? z.strictObject({});
  const query = schemas.query?.(z) ?? z.strictObject({});
  const body = schemas.body?.(z) ?? z.undefined();
  return { id, method, path, summary, role, kind, status, params, query, body, response: schemas.response(z) };
}

export const ROUTES = (Object.keys(OPERATIONS) as OperationId[]).map((id) => createRoute(id, OPERATIONS[id]));

/** Returns the input of the route's handler, or throws `invalid-argument`. */
export function parseInput(route: Route, request: { params: unknown; query: unknown; body: unknown }) {
  return {
    ...(parse(route.params, request.params, 'the path') as object),
    query: parse(route.query, request.query, 'the query'),
    // A JSON null counts as an empty body.
    body: parse(route.body, request.body ?? undefined, 'the body'),
  };
}

function parse(schema: z.ZodType, value: unknown, part: string): unknown {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const problems = result.error.issues.map(({ path, message }) => {
    const where = path.length === 0 ? part : `'${path.map(String).join('.')}' in ${part}`;
    return `${where}: ${message}`;
  });
  throw new ArchipelagoError('invalid-argument', problems.join('; '), { hint: SCHEMA_HINT });
}
