/**
 * Removes the names of tenants' buckets and objects from what readers receive. It examines every string, and
 * recognizes a path by its form, so it also covers new operations and stored texts.
 */
import type { JobView } from '../../api/jobs/jobs.ts';
import { ArchipelagoError } from '../../base/index.ts';

const REDACTED = '[redacted]';

/** Fields that are never redacted: the cluster's own addresses, cursors, and what its operators have entered. */
const VERBATIM_FIELDS = new Set([
  ...['address', 'addresses', 'client', 'configFile', 'location', 'uri', 'commonUri', 'tcpUri'],
  ...['cron', 'cursor', 'next', 'label', 'labels', 'search'],
]);
/** Fields that hold a host's file, each with a field that identifies their record: certificates and schedules. */
const HOST_PATH_FIELDS = new Map([
  ['file', 'expiresAt'],
  ['target', 'cron'],
]);
const TEXT_FIELDS = new Set(['error', 'hint', 'message', 'note', 'problem', 'problems', 'warnings']);
/** Fields whose whole text is a tenant's name. */
const NAME_FIELDS = new Set(['bucket', 'buckets', 'container', 'containers', 'object', 'objects', 'prefix']);

/** `ACCOUNT/` or `/ACCOUNT/` at the start of a word, with a preceding noun that marks it as a tenant's path. */
const PATH_START = /(?<![\w./-])(object[: ]['"]?(?=\/)|(?:container|bucket) ['"]?)?(\/?)([a-z\d][\w.-]{0,63})\//gi;

/** A bucket's name without its account. */
const QUOTED_BUCKET = /\b((?:container|bucket) ['"]).*/is;

/** Both halves of an abbreviated error are long, unlike the text around an ellipsis in a hint. */
const ABBREVIATED = /^(.{90,}?…).{90,}/s;

/** Returns the accounts that have a user. Their paths are recognized even without a leading slash or a noun. */
export type ListAccounts = () => readonly string[];

/** Returns a value of the same shape, and the value itself if it has nothing to redact. Never changes its argument. */
export type Redact = <Value>(value: Value) => Value;

export function createRedact(listAccounts: ListAccounts): Redact {
  return <Value>(value: Value) => new Redaction(listAccounts).apply(value, '') as Value;
}

export function redactError(thrown: unknown, redact: Redact): unknown {
  const body = ArchipelagoError.from(thrown, 'internal error').toBody();
  const redacted = redact(body);
  // The log needs the original error.
  return redacted === body ? thrown : Object.assign(ArchipelagoError.fromBody(redacted), { cause: thrown });
}

/** One pass over one value. */
class Redaction {
  private readonly listAccounts: ListAccounts;
  /** Read at the first text with a slash, which most responses lack. */
  private accounts: Set<string> | null = null;

  constructor(listAccounts: ListAccounts) {
    this.listAccounts = listAccounts;
  }

  apply(value: unknown, field: string): unknown {
    if (typeof value === 'string') return VERBATIM_FIELDS.has(field) ? value : this.applyToText(value, field);
    if (typeof value !== 'object' || value === null || field === 'labels') return value;
    if (Array.isArray(value)) {
      const items = value.map((item) => this.apply(item, field));
      return items.every((item, at) => item === value[at]) ? value : items;
    }
    let result = withoutAdminError(value) as Record<string, unknown>;
    for (const key of Object.keys(result)) {
      if (isHostPath(result, key)) continue;
      const redacted = this.apply(result[key], key);
      if (redacted !== result[key]) result = { ...result, [key]: redacted };
    }
    return result;
  }

  /** A name may contain any character, so the end of a path is unknown: the rest of the text goes with it. */
  private applyToText(whole: string, field: string): string {
    if (NAME_FIELDS.has(field)) return REDACTED;
    // The omitted middle of an abbreviated message may have held the start of a path.
    const text = TEXT_FIELDS.has(field)
      ? whole.replace(ABBREVIATED, `$1${REDACTED}`).replace(QUOTED_BUCKET, `$1${REDACTED}`)
      : whole;
    if (!text.includes('/')) return text;
    this.accounts ??= new Set(this.listAccounts());
    for (const { 0: start, 1: noun, 2: slash, 3: root = '', index } of text.matchAll(PATH_START)) {
      // A host's file is redacted too, because an account may have the name of any directory.
      if (noun || slash || this.accounts.has(root)) return text.slice(0, index) + start + REDACTED;
    }
    return text;
  }
}

function isHostPath(record: object, field: string): boolean {
  const sibling = HOST_PATH_FIELDS.get(field);
  return sibling !== undefined && sibling in record;
}

/** The error of a clone or an admin's job may quote a segment's name or an image's content, in no fixed form. */
function withoutAdminError(value: Partial<JobView>): object {
  if ((value.role !== 'admin' && value.kind !== 'clone') || !value.error) return value;
  return { ...value, error: { code: value.error.code, message: "the cause needs the role 'operator'", hint: null } };
}
