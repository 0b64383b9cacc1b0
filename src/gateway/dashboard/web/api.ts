/** The typed client of the admin API. */
import type { Contract, JobView, OperationId, Output, StreamId } from '../../../api/admin.ts';
import type { ClientInput } from '../../../api/operation.ts';
import { ApiError, requestJson } from './http.ts';
import { OPERATIONS } from './operations.ts';
import { endSession, session, sessionHeaders } from './session.ts';

export { ApiError };

const READ_TIMEOUT_MS = 30_000;

/** The input may be omitted if the operation requires none. */
type Arguments<Id extends OperationId, Input = ClientInput<Contract[Id]>> = object extends Input
  ? [input?: Input, signal?: AbortSignal]
  : [input: Input, signal?: AbortSignal];

/** Calls an operation and waits for its result. Rejects with an `ApiError`. */
export function api<Id extends Exclude<OperationId, StreamId>>(id: Id, ...[input, signal]: Arguments<Id>) {
  return call(id, input ?? {}, signal) as Promise<Output<Id>>;
}

/** Starts an operation of the kind `job`, without waiting for its result. */
export function startJob<Id extends OperationId>(id: Id, input: ClientInput<Contract[Id]>) {
  return call(id, input as object, undefined, { prefer: 'respond-async' }) as Promise<JobView>;
}

async function call(
  id: OperationId,
  input: { query?: object; body?: unknown },
  signal: AbortSignal | undefined,
  headers: Record<string, string> = {},
): Promise<unknown> {
  const [method, template] = OPERATIONS[id].route.split(' ') as [string, string];
  const path = template.replace(/:(\w+)/g, (_, name) => encodeSegment(String(Reflect.get(input, name))));
  const query = Object.entries(input.query ?? {})
    .flatMap(([name, values]) => [values].flat().map((value) => [name, value]))
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value).toWellFormed())}`)
    .join('&');
  const secret = session.peek()?.secret ?? '';
  try {
    return await requestJson({
      method,
      path: query === '' ? path : `${path}?${query}`,
      headers: { ...headers, ...sessionHeaders(secret) },
      body: input.body,
      signal,
      // A job or a change, such as a migration, may take long.
      timeoutMs: method === 'GET' && OPERATIONS[id].kind !== 'job' ? READ_TIMEOUT_MS : null,
    });
  } catch (error) {
    if (error instanceof ApiError && error.status === 401) endSession(secret);
    throw error;
  }
}

/** The browser resolves dot segments even if they are percent-encoded, which would address another route. */
function encodeSegment(value: string): string {
  if (value !== '.' && value !== '..' && value !== '') return encodeURIComponent(value.toWellFormed());
  throw new ApiError('invalid-argument', `a browser cannot send the name '${value}' in a URL`, 'use the CLI');
}
