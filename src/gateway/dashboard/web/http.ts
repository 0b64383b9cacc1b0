/** Requests to the admin API, and their errors. */
import { setTimer } from '../../web/clock.ts';

export class ApiError extends Error {
  /** The API's error code; `unreachable` if no response arrived. */
  readonly code: string;
  readonly hint: string | null;
  /** The HTTP status; 0 if no response arrived. */
  readonly status: number;

  constructor(code: string, message: string, hint: string | null = null, status = 0) {
    super(message);
    this.code = code;
    this.hint = hint;
    this.status = status;
  }
}

/** The node has not accepted the request's credential. */
export class CredentialError extends ApiError {}

export interface HttpRequest {
  method: string;
  path: string;
  headers?: Record<string, string>;
  body?: unknown;
  signal?: AbortSignal | undefined;
  timeoutMs?: number | null;
}

/** Returns the parsed body of a successful response, or rejects with an `ApiError`. */
export async function requestJson(request: HttpRequest): Promise<unknown> {
  const { method, path, headers = {}, body, signal, timeoutMs = null } = request;
  const timeout = new AbortController();
  const cancelTimer = timeoutMs === null ? null : setTimer(timeoutMs, () => timeout.abort());
  try {
    const response = await fetch(relative(path), {
      method,
      headers: body === undefined ? headers : { ...headers, 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
      signal: signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal,
      cache: 'no-store',
      // A login proxy or a load balancer may need its cookie. The node reads none.
      credentials: 'same-origin',
    });
    if (!response.ok) throw await errorOf(response);
    const text = await response.text();
    return text === '' ? null : JSON.parse(text);
  } catch (error) {
    if (error instanceof ApiError) throw error;
    const hint = method === 'GET' ? 'check that it is running' : 'check whether the change took effect';
    throw new ApiError('unreachable', 'the node did not respond', hint);
  } finally {
    cancelTimer?.();
  }
}

/** A proxy may serve the dashboard and the API below a path. */
export function relative(path: string): string {
  return `.${path}`;
}

export async function errorOf(response: Response): Promise<ApiError> {
  // A proxy's error page is not JSON.
  const error = (await response.json().catch(() => null))?.error;
  const Failure = response.headers.has('www-authenticate') ? CredentialError : ApiError;
  return typeof error?.message === 'string'
    ? new Failure(String(error.code), error.message, error.hint ?? null, response.status)
    : new ApiError('internal', `the server responded with HTTP ${response.status}`, null, response.status);
}
