/**
 * The errors that users, scripts and other nodes see, with one set of codes from the store to the CLI. A test keeps the
 * table in `docs/reference/errors.md` equal to this list.
 */
import { isOutOfSpace, isSystemError, systemErrorName } from './system-errors.ts';

/** Each code with its CLI exit status (see `ArchipelagoError.exitStatus`) and HTTP status. */
const CODES = {
  /** The request itself is malformed; it fails in every state of the cluster. */
  'invalid-argument': { exit: 2, http: 400 },
  /** No such volume, snapshot, node or object. */
  'not-found': { exit: 3, http: 404 },
  /** The name is taken. */
  exists: { exit: 4, http: 409 },
  /** A client is attached, or another operation on the volume is in progress. */
  'in-use': { exit: 4, http: 409 },
  /** The volume belongs to another owner, or to the same one under a newer epoch. */
  'stale-epoch': { exit: 4, http: 409 },
  /** A write to a snapshot, or to a volume that another node holds exclusively. */
  'read-only': { exit: 4, http: 409 },
  /** The request conflicts with the current state. A flag such as `--shrink` overrides some conflicts. */
  conflict: { exit: 4, http: 409 },
  /** `up` on a directory whose daemons are all running. */
  'already-running': { exit: 4, http: 409 },
  /** An operator has cancelled the job. */
  cancelled: { exit: 1, http: 409 },
  /** No quorum, no reachable owner or no running node. Nothing was done, and a retry may succeed. */
  unavailable: { exit: 5, http: 503 },
  /** No response arrived in time. The outcome is unknown. */
  timeout: { exit: 5, http: 504 },
  /** The store has no free space. */
  'no-space': { exit: 1, http: 507 },
  /** The store failed in another way. */
  'io-error': { exit: 1, http: 500 },
  /** Stored data fails its checksum or contradicts itself. */
  corrupt: { exit: 1, http: 500 },
  /** A disk or wire format is newer than this program. */
  'unsupported-version': { exit: 1, http: 500 },
  /** A token is missing or invalid, its role is insufficient, or the peer is not a member. */
  forbidden: { exit: 1, http: 403 },
  /** This node, or the node in question, was permanently removed from the cluster. */
  removed: { exit: 1, http: 403 },
  /** A bug in this program. */
  internal: { exit: 1, http: 500 },
} as const;

export type ErrorCode = keyof typeof CODES;

export const ERROR_CODES = Object.keys(CODES) as ErrorCode[];

/** The JSON form of an error, on standard error with `--json`, in HTTP bodies and between nodes. */
export interface ErrorBody {
  code: ErrorCode;
  message: string;
  hint: string | null;
}

/** The causes that a caller must distinguish from others with the same code. No decision may depend on a message. */
const REASONS = [
  'account-overload',
  'backing-file',
  // A process is hung. Between nodes, it also means that the request had no effect, or is idempotent.
  'hung',
  // A data process has hung during a request that must not be repeated blindly.
  'hung-in-flight',
  'name-reserved',
  'no-node',
  'pool-lost',
  'volume-removed',
] as const;

type ErrorReason = (typeof REASONS)[number];

/** The form of an error in the response to an internal call. Stored records and HTTP errors have no reason. */
export interface ErrorResponse extends ErrorBody {
  reason?: string;
}

/** An expected failure. `message` names the object and the cause, and `hint` the remedy. */
export class ArchipelagoError extends Error {
  override readonly name = 'ArchipelagoError';
  readonly code: ErrorCode;
  readonly hint: string | null;
  readonly reason: ErrorReason | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    options: { hint?: string; reason?: ErrorReason | undefined; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.hint = options.hint ?? null;
    this.reason = options.reason;
  }

  /** 1 failed, 2 usage, 3 not found, 4 conflict, 5 unavailable. */
  get exitStatus(): number {
    return CODES[this.code].exit;
  }

  get httpStatus(): number {
    return CODES[this.code].http;
  }

  toBody(): ErrorBody {
    return { code: this.code, message: this.message, hint: this.hint };
  }

  toResponse(): ErrorResponse {
    return { ...this.toBody(), ...(this.reason && { reason: this.reason }) };
  }

  /** Rebuilds an error that another process sent; an unknown code becomes `internal`. */
  static fromBody(body: { code: string; message: string; hint?: string | null; reason?: string }): ArchipelagoError {
    const code = Object.hasOwn(CODES, body.code) ? (body.code as ErrorCode) : 'internal';
    const reason = REASONS.find((known) => known === body.reason);
    return new ArchipelagoError(code, body.message, { reason, ...(body.hint != null && { hint: body.hint }) });
  }

  /** Converts any thrown value. A system error gets a code by its errno, and anything else becomes `internal`. */
  static from(error: unknown, context: string): ArchipelagoError {
    if (error instanceof ArchipelagoError) return error;
    const text = error instanceof Error ? error.message : String(error);
    if (isOutOfSpace(error)) {
      const isQuota = isSystemError(error, 'EDQUOT');
      return new ArchipelagoError('no-space', `${context}: no space left${isQuota ? ' in the disk quota' : ''}`, {
        cause: error,
        hint: `free space in the store${isQuota ? ', or raise the quota' : ''}; writes resume automatically`,
      });
    }
    const code = (error as NodeJS.ErrnoException | null)?.code === undefined ? 'internal' : 'io-error';
    // Node's own text may only say "unknown error".
    const name = /unknown (system )?error/i.test(text) ? systemErrorName(error) : null;
    return new ArchipelagoError(code, `${context}: ${text}${name === null ? '' : ` (${name})`}`, { cause: error });
  }
}

export function hasReason(error: unknown, reason: ErrorReason): error is ArchipelagoError {
  return error instanceof ArchipelagoError && error.reason === reason;
}
