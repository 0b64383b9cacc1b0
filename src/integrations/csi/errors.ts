/** Maps errors to gRPC statuses. */
import { status } from '@grpc/grpc-js';
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';

/** An error with an explicit gRPC status, for cases that no ErrorCode expresses. */
export class StatusError extends Error {
  readonly status: status;

  constructor(code: status, message: string) {
    super(message);
    this.status = code;
  }
}

const STATUSES: Readonly<Record<ErrorCode, status>> = {
  'invalid-argument': status.INVALID_ARGUMENT,
  'not-found': status.NOT_FOUND,
  exists: status.ALREADY_EXISTS,
  'in-use': status.FAILED_PRECONDITION,
  'stale-epoch': status.UNAVAILABLE,
  'read-only': status.FAILED_PRECONDITION,
  conflict: status.FAILED_PRECONDITION,
  'already-running': status.FAILED_PRECONDITION,
  cancelled: status.ABORTED,
  unavailable: status.UNAVAILABLE,
  timeout: status.DEADLINE_EXCEEDED,
  'no-space': status.RESOURCE_EXHAUSTED,
  'io-error': status.INTERNAL,
  corrupt: status.DATA_LOSS,
  'unsupported-version': status.UNIMPLEMENTED,
  forbidden: status.PERMISSION_DENIED,
  removed: status.FAILED_PRECONDITION,
  internal: status.INTERNAL,
};

export interface Failure {
  readonly code: status;
  /** The message shown in the events of a claim or pod. */
  readonly details: string;
}

export function failureOf(error: unknown, doing: string): Failure {
  if (error instanceof StatusError) return { code: error.status, details: error.message };
  const { code, message, hint } = ArchipelagoError.from(error, doing);
  return { code: STATUSES[code], details: hint === null ? message : `${message} (${hint})` };
}

/** After any other status the provisioner and kubelet assume that the call had no effect, and never undo it. */
const IN_PROGRESS: readonly status[] = [status.CANCELLED, status.DEADLINE_EXCEEDED, status.UNAVAILABLE, status.ABORTED];

export function isFinal(error: unknown): boolean {
  return !IN_PROGRESS.includes(failureOf(error, 'creating a volume').code);
}

/** Rejects a request that lacks any of these fields. */
export function requireFields(fields: Readonly<Record<string, unknown>>): void {
  const missing = Object.keys(fields).filter((name) => !fields[name]);
  if (missing.length > 0) throw new StatusError(status.INVALID_ARGUMENT, `the request lacks ${missing.join(', ')}`);
}
