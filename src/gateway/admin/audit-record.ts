/** Decides whether a finished request belongs in the audit log, and describes it without its secrets. */
import type { FastifyRequest } from 'fastify';
import type { OperationId } from '../../api/admin.ts';
import { type Principal, SOCKET_CLIENT } from '../../api/roles.ts';
import { abbreviate } from '../../base/index.ts';
import { hasSessionHeader } from '../dashboard/sessions.ts';
import type { AuditRecord } from './audit-log.ts';
import { redactTokens } from './token-format.ts';

const MAX_BODY_CHARACTERS = 500;
const MAX_URL_CHARACTERS = 1000;
const MAX_NAME_CHARACTERS = 300;

/** The progress of a request through the gate. */
export interface Passage {
  /** The client's address and port; null on the admin socket. */
  readonly peer: { readonly address: string; readonly port: number } | null;
  principal: Principal | null;
  stage: 'arrived' | 'refused' | 'admitted' | 'handled';
  /** Resolved before the handler runs, because that may remove or rename the target. */
  target: string | null;
}

export function isChange({ method }: FastifyRequest): boolean {
  return method !== 'GET' && method !== 'HEAD';
}

/** Returns the name of the object that a request concerns. Its body is not validated, and may not have been read. */
export function targetOf({ params, body }: FastifyRequest): string | null {
  const fields = (value: unknown) => (typeof value === 'object' ? (value ?? {}) : {}) as Record<string, unknown>;
  // Only from the path: in a body, a code may be a credential.
  const { code } = fields(params);
  if (typeof code === 'string') return code;
  for (const { account, user, volume, name, node, id, to } of [fields(params), fields(body)]) {
    if (typeof account === 'string' && typeof user === 'string') return `${account}:${user}`;
    const target = [volume, name, account, node, id, to].find((value) => typeof value === 'string');
    if (target !== undefined) return target;
  }
  return null;
}

/** Returns null for a read that was not refused, except for a backup download, which contains secrets. */
export function auditRecordOf(
  request: FastifyRequest,
  {
    statusCode,
    headersSent,
    writableFinished,
  }: { statusCode: number; headersSent: boolean; writableFinished: boolean },
  { peer, principal, stage, target }: Passage,
): AuditRecord | null {
  const { method, url, body, routeOptions } = request;
  const status = headersSent ? statusCode : null;
  const operation: OperationId | undefined = routeOptions.config.operation;
  const isDenied = stage === 'refused' || status === 401 || status === 403;
  if (!isDenied && !isChange(request) && operation !== 'backup') return null;
  // A transfer reports its progress twice a second.
  if (!isDenied && operation === 'reportProgress') return null;
  const hadNoEffect = stage !== 'handled' || (status !== null && status >= 400 && status < 500);
  const entry = {
    kind: hadNoEffect ? 'refusal' : 'change',
    caller: principal?.name ?? null,
    role: principal?.role ?? null,
    from: peer === null ? SOCKET_CLIENT.name : `${peer.address}:${peer.port}`,
    // The path of an unknown route is left out, and so is the URL of a refused request: they may contain a credential.
    operation: operation ?? `${method} ${routeOptions.url ?? '(unknown route)'}`,
    target: target && printable(target, MAX_NAME_CHARACTERS),
    status,
    requestId: request.id,
  } as const;
  // The only changes that need no more than a reader are signing in and out.
  const isLimited = peer !== null && (hadNoEffect || principal === null || routeOptions.config.role === 'reader');
  const source = isLimited ? (principal?.name ?? peer.address) : null;
  if (stage === 'refused' && principal === null && !hasSessionHeader(request.headers)) {
    const message = 'refused a request with a missing or wrong bearer token';
    return { entry, source, level: 'warn', message, fields: { method, from: peer?.address } };
  }
  if (stage === 'refused') return { entry, source, level: 'warn', message: 'refused a request', fields: { method } };
  const asked = body == null ? undefined : excerpt(body);
  const fields = {
    method,
    url: printable(url, MAX_URL_CHARACTERS),
    asked,
    status: statusCode,
    answered: writableFinished,
  };
  if (isDenied) return { entry, source, level: 'warn', message: 'refused a request', fields };
  const message = isChange(request) ? 'a change was requested' : 'a backup was requested';
  return { entry, source, level: 'info', message, fields };
}

const printable = (text: string, maxLength: number) => abbreviate(redactTokens(text), maxLength);

/** A key, restored secrets, or a backup target into which the caller may have written credentials. */
function isSecret(name: string, value: unknown): boolean {
  return (
    Boolean(value) &&
    (name === 'key' || name === 'secrets' || (name === 'target' && (typeof value !== 'string' || /[@?#]/.test(value))))
  );
}

/**
 * Returns the start of a body, with secrets redacted. Limits the number of values, so that deep nesting cannot
 * overflow the stack.
 */
function excerpt(body: unknown): string {
  let values = 0;
  const replacer = (name: string, value: unknown) =>
    ++values > MAX_BODY_CHARACTERS || isSecret(name, value) ? '…' : value;
  return redactTokens(JSON.stringify(body, replacer)).slice(0, MAX_BODY_CHARACTERS);
}
