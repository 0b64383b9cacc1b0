/** Reads the gateway's responses, and turns its refusals into errors. */
import { ArchipelagoError, abbreviate, type ErrorCode } from '../base/portable.ts';
import type { Response } from './protocol.ts';
import { type Clause, cliOnly, formatClauses, formatLines, type Phrase, phrase, type Subject } from './wording.ts';

export const MAX_MESSAGE_LENGTH = 300;

interface GatewayErrorOptions {
  readonly hint?: string | readonly Clause[];
  /** The lines after the first. */
  readonly details?: readonly Phrase[];
  readonly cause?: unknown;
  readonly status?: number;
  readonly gatewayCode?: string;
}

/** A refusal by the gateway, or by the client in its place. `message` and `hint` are worded for the CLI. */
export class GatewayError extends ArchipelagoError {
  /** The parts of `message`. */
  readonly lines: readonly Phrase[];
  /** The parts of `hint`. */
  readonly clauses: readonly Clause[];
  /** Null if the refusal had no response of its own. */
  readonly status: number | null;
  /** As in `X-Error-Code`. */
  readonly gatewayCode: string | null;

  constructor(code: ErrorCode, problem: string | Phrase, options: GatewayErrorOptions = {}) {
    const lines = [[problem].flat(), ...(options.details ?? [])];
    const clauses = [options.hint ?? []].flat();
    const hint = formatClauses(clauses);
    super(code, formatLines(lines), { cause: options.cause, ...(hint && { hint }) });
    this.lines = lines;
    this.clauses = clauses;
    this.status = options.status ?? null;
    this.gatewayCode = options.gatewayCode || null;
  }
}

/** Returns the parts of any expected failure. */
export function partsOf(error: ArchipelagoError): Pick<GatewayError, 'lines' | 'clauses'> {
  return error instanceof GatewayError ? error : { lines: [[error.message]], clauses: [error.hint ?? []].flat() };
}

/** Returns an error with the same message, but with the given code and hint. */
export function amendError(cause: ArchipelagoError, code: ErrorCode, hint: readonly Clause[]): GatewayError {
  const [problem, ...details] = partsOf(cause).lines;
  return new GatewayError(code, problem!, { details, hint, cause });
}

/** A quota or a size limit has refused one request. */
export class QuotaError extends GatewayError {}

/** The summary of several failures has the code of the first. */
export function gatewayCodeOf(error: unknown): string | null {
  if (error instanceof GatewayError && error.gatewayCode !== null) return error.gatewayCode;
  return error instanceof Error ? gatewayCodeOf(error.cause) : null;
}

const decoder = new TextDecoder();
const textOf = (body: Response['body']): string => (body === null ? '' : decoder.decode(body));

export function headerOf({ headers }: Pick<Response, 'headers'>, name: string): string | null {
  const value = headers[name];
  return typeof value === 'string' ? value : null;
}

export function expectStatus(subject: Subject, response: Response, ...statuses: readonly number[]): Response {
  if (statuses.includes(response.status)) return response;
  throw responseError(subject, response);
}

export function jsonOf(subject: Subject, { body }: Response): unknown {
  try {
    return JSON.parse(textOf(body));
  } catch (cause) {
    throw unexpectedResponse(subject, cause);
  }
}

export function unexpectedResponse(subject: Subject, cause?: unknown): ArchipelagoError {
  return new GatewayError('io-error', phrase`${subject}: the server's response is malformed`, { cause });
}

/** The text stands in for a response without a body. */
const STATUSES: Readonly<Record<number, readonly [code: ErrorCode, text: string]>> = {
  400: ['invalid-argument', 'the request is invalid'],
  401: ['forbidden', 'the credentials were rejected'],
  403: ['forbidden', 'access is denied'],
  404: ['not-found', 'it does not exist'],
  405: ['read-only', 'it is read-only'],
  409: ['conflict', 'the request conflicts with its state'],
  412: ['conflict', 'it has changed'],
  413: ['no-space', 'a quota or a size limit is exceeded'],
  429: ['unavailable', 'the server is busy'],
  501: ['unsupported-version', 'the server needs `archipelago cluster upgrade --finish`'],
  502: ['unavailable', 'the server is unavailable'],
  503: ['unavailable', 'the server is unavailable'],
  504: ['unavailable', 'the server is unavailable'],
  507: ['no-space', 'the store has no free space'],
};

/** The remedies, by the gateway's error code. */
const HINTS = new Map<string, string | readonly Clause[]>([
  ['over-quota', [cliOnly('free space (see `archipelago objects usage`), or ask the operator for a larger quota')]],
  ['no-container', [cliOnly('`archipelago objects ls` lists your buckets')]],
  ['move-exposes', [cliOnly('choose another destination, or pass --expose')]],
  ['move-occupied', 'move it to a new folder, or first give the destination the same share and revoke the link'],
  ['move-conflict', 'move it to a new folder, or first revoke the share or link of one side'],
  ['unavailable', 'try again later, or notify the operator'],
  ['timeout', 'the request may still take effect; try again later, or notify the operator'],
  ['no-space', 'notify the operator; this is not your quota'],
  ['corrupt', 'upload the file again, or ask the operator to restore it'],
]);
const PROXY_LIMIT_HINT = 'a proxy before the gateway limits the size of requests; its operator must allow 32 MiB';

export function responseError(subject: Subject, response: Response): ArchipelagoError {
  const { status, body } = response;
  const [code, fallback] = STATUSES[status] ?? ['io-error', 'the request failed'];
  const isText = status >= 400 && headerOf(response, 'content-type')?.startsWith('text/plain') === true;
  const text = (isText && textOf(body).trim()) || fallback;
  const sentence = abbreviate(text, MAX_MESSAGE_LENGTH).replace(/\.$/, '');
  const cause = headerOf(response, 'x-error-code') ?? '';
  const refusedWith = (text: string) => phrase`${subject}: ${{ text, status, gatewayCode: cause }}`;
  if (status === 413 && cause === '')
    return new GatewayError('io-error', refusedWith('the request is too large'), { status, hint: PROXY_LIMIT_HINT });
  const hint = HINTS.get(cause);
  return new (status === 413 ? QuotaError : GatewayError)(code, refusedWith(sentence), {
    status,
    gatewayCode: cause,
    ...(hint && { hint }),
  });
}
