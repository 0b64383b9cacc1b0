/**
 * Checks the JSON that `rbd` prints. A missing or invalid field must not pass as an unchanged range or an unused image.
 * The CLI does not load zod, which would slow its start.
 */
import { ArchipelagoError } from '../base/index.ts';
import type { ByteRange } from './ranges.ts';

/** The used fields of `rbd info`. */
export interface RbdInfo {
  /** Empty or absent in format 1. */
  readonly id?: string;
  readonly size: number;
  readonly objects: number;
  readonly features?: readonly string[];
  readonly flags?: readonly string[];
  readonly create_timestamp?: string;
  readonly parent?: {
    readonly pool: string;
    readonly pool_namespace?: string;
    readonly image: string;
    readonly id?: string;
    readonly snapshot: string;
    readonly overlap: number;
  };
}

export interface RbdSnapshot {
  readonly id: number;
  readonly name: string;
  readonly size: number;
  readonly timestamp: string;
  readonly namespace?: { readonly type: string };
}

/** By command. */
export interface RbdOutputs {
  info: RbdInfo;
  'snap ls': RbdSnapshot[];
  diff: ByteRange[];
  status: { watchers: { address: string }[] };
  'lock ls': { id: string; locker: string; address: string }[];
  'image-meta list': Record<string, string>;
}

type Check = (value: unknown) => boolean;

const text: Check = (value) => typeof value === 'string';
const count: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function list(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function fields(checks: Readonly<Record<string, Check>>): Check {
  const entries = Object.entries(checks);
  return (value) => isObject(value) && entries.every(([name, check]) => check(value[name]));
}

const CHECKS: Readonly<Record<keyof RbdOutputs, Check>> = {
  info: fields({
    id: optional(text),
    size: count,
    objects: count,
    features: optional(list(text)),
    flags: optional(list(text)),
    create_timestamp: optional(text),
    parent: optional(
      fields({
        pool: text,
        pool_namespace: optional(text),
        image: text,
        id: optional(text),
        snapshot: text,
        overlap: count,
      }),
    ),
  }),
  'snap ls': list(
    fields({ id: count, name: text, size: count, timestamp: text, namespace: optional(fields({ type: text })) }),
  ),
  diff: list(fields({ offset: count, length: count })),
  status: fields({ watchers: list(fields({ address: text })) }),
  'lock ls': list(fields({ id: text, locker: text, address: text })),
  'image-meta list': (value) => isObject(value) && Object.values(value).every(text),
};

export function parseRbdOutput<Command extends keyof RbdOutputs>(
  command: Command,
  output: string,
  what: string,
): RbdOutputs[Command] {
  const unexpected = (cause?: unknown) =>
    new ArchipelagoError('corrupt', `${what}: \`rbd ${command}\` has printed unexpected output`, {
      cause,
      hint: 'check the version of `rbd`, and that its ceph.conf logs nothing to the standard output',
    });
  let value: unknown;
  try {
    // Without any metadata, some releases print nothing.
    value = command === 'image-meta list' && output.trim() === '' ? {} : JSON.parse(output);
  } catch (cause) {
    throw unexpected(cause);
  }
  if (!CHECKS[command](value)) throw unexpected();
  return value as RbdOutputs[Command];
}
