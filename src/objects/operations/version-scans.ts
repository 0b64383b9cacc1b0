/** Reads versions for the gateway's own decisions. Nothing here is authorized, so no row must reach the client. */
import { LISTED_AT_ONCE, type ListedVersion } from '../calls.ts';
import type { ObjectKey } from '../core/keys.ts';
import { numberOf } from '../core/versions.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { ObjectCore } from './context.ts';

/** Most scans end early, so the pages grow from this size. */
const FIRST_PAGE_ROWS = 16;

interface VersionScan {
  readonly prefix: string;
  /** The scan starts after this name, or with `version` after that version of it. */
  readonly marker?: string;
  readonly version?: number | undefined;
  readonly reverse?: boolean;
}

/** Yields current objects, old versions and delete markers, by name and newest first. */
export async function* scanVersions(
  { index, origin }: ObjectCore,
  { account, container }: ContainerName,
  { prefix, marker = '', version, reverse = false }: VersionScan,
): AsyncGenerator<ListedVersion> {
  for (let limit = FIRST_PAGE_ROWS; ; limit = Math.min(8 * limit, LISTED_AT_ONCE)) {
    origin?.keepAlive();
    const query = { prefix, marker, limit, reverse, delimiter: '', endMarker: '' };
    const page = await index.versions({ account, container, query, ...(version && { versionMarker: version }) });
    const rows = page.rows.filter((row) => 'name' in row);
    yield* rows;
    if (!page.hasMore || rows.length === 0) return;
    [marker, version] = [rows.at(-1)!.name, numberOf(rows.at(-1)!)];
  }
}

/** Yields the versions of a name from the newest one, or from the number `newest` on. */
export const versionsOfName = (core: ObjectCore, key: ObjectKey, newest?: number) =>
  scanVersions(core, key, { prefix: `${key.name}\0`, ...(newest && { marker: key.name, version: newest + 1 }) });

/** Yields the versions of a name that follow this one, from the oldest. */
export const versionsAfter = (core: ObjectCore, key: ObjectKey, version: number) =>
  scanVersions(core, key, { prefix: `${key.name}\0`, marker: key.name, version, reverse: true });

export async function findFirst<Row>(rows: AsyncIterable<Row>, matches: (row: Row) => boolean = () => true) {
  for await (const row of rows) if (matches(row)) return row;
  return null;
}
