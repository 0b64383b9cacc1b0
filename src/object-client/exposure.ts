/** Finds the renames that would open an object to readers from whom a share hides it. */
import { ArchipelagoError, plural } from '../base/portable.ts';
import type { Container, Headers } from './container.ts';
import { listPages, utf8 } from './protocol.ts';
import { expectStatus, headerOf, jsonOf, unexpectedResponse } from './responses.ts';
import { type Phrase, phrase } from './wording.ts';

/** Within the limits of the gateway, also after one more pair of the longest names. */
const RENAMES_A_REQUEST = 500;
const BYTES_A_REQUEST = 48_000;
const MAX_NAMED = 20;

/** Confirms that a copy or a move may open a hidden object to more readers. */
export const EXPOSING: Headers = { 'x-allow-exposure': 'true' };

export type Rename = readonly [from: string, to: string];

export interface Exposure {
  readonly rename: Rename;
  /** A carried share protects from the destination's shares and links, but not from its bucket's ACL or policy. */
  readonly cause: 'share' | 'bucket';
}

interface ShareRow {
  readonly name: string;
  readonly x_object_sharing?: string;
  readonly x_object_allowed_to?: string;
  readonly x_object_public?: string;
}

/** Both containers must be in one account. */
export async function findExposures(source: Container, target: Container, renames: readonly Rename[]) {
  const exposures: Exposure[] = [];
  for (const names of inRequests(renames)) {
    const response = await source.postMove('check', { bucket: target.name, names });
    // A user who cannot write to the bucket renames nothing.
    if (response.status === 403 && headerOf(response, 'x-error-code') !== null) return exposures;
    const subject = source.path();
    const causes = (jsonOf(subject, expectStatus(subject, response, 200)) as { exposures?: unknown } | null)?.exposures;
    if (!Array.isArray(causes) || causes.length !== names.length) throw unexpectedResponse(subject);
    for (const [index, cause] of causes.entries())
      if (cause !== null) exposures.push({ rename: names[index]!, cause: cause === 'share' ? cause : 'bucket' });
  }
  return exposures;
}

export function* inRequests<Pair>(renames: readonly Pair[]): Generator<Pair[]> {
  const batch: Pair[] = [];
  let bytes = 0;
  for (const rename of renames) {
    bytes += utf8(JSON.stringify(rename)).byteLength;
    if (batch.push(rename) < RENAMES_A_REQUEST && bytes < BYTES_A_REQUEST) continue;
    yield batch.splice(0);
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}

/** Returns null if the user may not list them. A recipient sees only the shares that name that user. */
export async function listSharedPaths(container: Container, prefix: string): Promise<ShareRow[] | null> {
  const { session, account, name } = container;
  const rows: ShareRow[] = [];
  try {
    for await (const page of listPages<ShareRow>(session, container.path(), [account, name], {
      shared: '',
      prefix,
    }))
      rows.push(...page.rows);
    return rows;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'forbidden') return null;
    throw error;
  }
}

/** Returns the lines of a message. */
export function describeExposures(source: Container, target: Container, exposures: readonly Exposure[]): Phrase[] {
  const named = exposures.slice(0, MAX_NAMED);
  return [
    phrase`renaming would open ${plural(exposures.length, 'hidden object')} to more readers:`,
    ...named.map(({ rename: [from, to] }) => phrase`${source.path(from)} -> ${target.path(to)}`),
    ...(exposures.length > named.length ? [phrase`and ${exposures.length - named.length} more`] : []),
  ];
}
