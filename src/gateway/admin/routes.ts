/**
 * The operations of the contract, for validation and for the OpenAPI document. A schema is instantiated on first use:
 * all of them would take a fifth of the control process's heap, and most nodes serve few routes.
 */
import { z } from 'zod';
import { OPERATIONS, type OperationId } from '../../api/admin.ts';
import { type Operation, SCHEMA_HINT } from '../../api/operation.ts';
import { ArchipelagoError } from '../../base/index.ts';

export type Route = ReturnType<typeof createRoute<OperationId>>;

export function createRoute<Id extends string>(id: Id, operation: Operation) {
  const { route, summary, role = 'admin', kind = 'request', status = 200, params, query, body, response } = operation;
  const [method, path] = route.split(' ') as [string, string];
  let input: Record<'params' | 'query' | 'body', z.ZodType> | undefined;
  const inputSchemas = () => {
    input ??= {
      params: params?.(z) ?? z.strictObject({}),
      query: query?.(z) ?? z.strictObject({}),
      body: body?.(z) ?? z.undefined(),
    };
    return input;
  };
  return { id, method, path, summary, role, kind, status, inputSchemas, responseSchema: () => response(z) };
}

export const ROUTES = (Object.keys(OPERATIONS) as OperationId[]).map((id) => createRoute(id, OPERATIONS[id]));

/** Returns the input of the route's handler, or throws `invalid-argument`. */
export function parseInput(route: Route, request: { params: unknown; query: unknown; body: unknown }) {
  const { params, query, body } = route.inputSchemas();
  return {
    ...(parse(params, request.params, 'the path') as object),
    query: parse(query, request.query, 'the query'),
    // A JSON null counts as an empty body.
    body: parse(body, request.body ?? undefined, 'the body'),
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
