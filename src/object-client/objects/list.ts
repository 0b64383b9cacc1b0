/** `objects ls`: the containers of an account, and the objects or versions at or below a path. */
import type { ArchipelagoError } from '../../base/portable.ts';
import { type Container, marksFolder } from '../container.ts';
import { formatLocation, type ObjectLocation, type ObjectPath, prefixOf } from '../location.ts';
import { listPages, type Session } from '../protocol.ts';
import { expectStatus, GatewayError, jsonOf } from '../responses.ts';
import { cliOnly, phrase } from '../wording.ts';

const DELETE_MARKER_TYPE = 'application/x-deleted;swift_versions_deleted=1';
const VERSIONS_AT_ONCE = 500;

export interface ContainerView {
  readonly name: string;
  readonly path: string;
  readonly objects: number;
  readonly bytes: number;
}

/** A folder that only the names below it imply has null for its attributes. */
export interface ObjectView {
  readonly name: string;
  readonly path: string;
  readonly kind: 'object' | 'folder' | 'delete-marker';
  readonly bytes: number | null;
  readonly modifiedAt: string | null;
  readonly etag: string | null;
  readonly contentType: string | null;
  /** Only in a listing of versions. */
  readonly versionId?: string;
  readonly latest?: boolean;
  /** The source of the move within the bucket that has created this version. */
  readonly movedFrom?: { readonly name: string; readonly versionId: string };
}

export interface ListOptions {
  readonly hasVersions?: boolean;
  /** Lists the subfolders instead of their content. */
  readonly isShallow?: boolean;
}

interface Row {
  name: string;
  bytes?: number;
  count?: number;
  hash?: string;
  slo_etag?: string;
  content_type?: string;
  last_modified?: string;
  version_id?: string;
  is_latest?: boolean;
  moved_from?: string;
  moved_from_version?: string;
}

export async function listContainers(session: Session, account: string): Promise<ContainerView[]> {
  const views: ContainerView[] = [];
  for await (const { rows } of listPages<Required<Row>>(session, { account, container: '', name: '' }, [account]))
    for (const { name, count: objects, bytes } of rows)
      views.push({ name, path: formatLocation({ account, container: name, name: '' }), objects, bytes });
  return views;
}

/** The versions of a name are listed newest first. */
export async function listObjects(session: Session, location: ObjectLocation, options: ListOptions = {}) {
  const { account, container, name, isFolder } = location;
  const subject = location;
  const common = { ...(options.hasVersions && { versions: '' }), ...(options.isShallow && { delimiter: '/' }) };
  // No name contains NUL, so this range has only the name itself.
  const exact = isFolder ? [] : [{ prefix: name, end_marker: `${name}\x01` }];
  const views: ObjectView[] = [];
  for (const range of [...exact, { prefix: prefixOf(location) }])
    for await (const { rows } of listPages<Row>(session, subject, [account, container], { ...common, ...range }))
      for (const row of rows) views.push(viewOf(location, row));
  if (views.length > 0 || name === '') return views;
  throw missingError(subject, options.hasVersions);
}

/** Yields the versions of one name, newest first, from below the version number `after`. */
export async function* versionPages(bucket: Container, name: string, after?: string) {
  const { session, account, name: container } = bucket;
  const subject = bucket.path(name);
  const common = {
    versions: '',
    format: 'json',
    limit: String(VERSIONS_AT_ONCE),
    prefix: name,
    end_marker: `${name}\x01`,
  };
  for (let marker = after; ; ) {
    const query = { ...common, ...(marker && { marker: name, version_marker: marker }) };
    const response = await session.send({ method: 'GET', resource: [account, container], query });
    const rows = jsonOf(subject, expectStatus(subject, response, 200)) as Row[];
    yield rows.map((row) => viewOf({ account, container, name, isFolder: false }, row));
    if (rows.length < VERSIONS_AT_ONCE) return;
    marker = rows.at(-1)!.version_id;
  }
}

export function missingError(subject: ObjectPath, hasListedVersions = false): ArchipelagoError {
  const hint = [cliOnly('`archipelago objects ls --deleted` lists the trash, and `--versions` all old versions')];
  return new GatewayError('not-found', phrase`${subject} does not exist`, hasListedVersions ? {} : { hint });
}

function viewOf(location: ObjectLocation, row: Row): ObjectView {
  const { name, bytes = null, content_type: contentType = null, last_modified: time, version_id: versionId } = row;
  const isMarker = versionId !== undefined && bytes === 0 && contentType === DELETE_MARKER_TYPE;
  return {
    name,
    path: formatLocation({ ...location, name }),
    kind: isMarker ? 'delete-marker' : marksFolder(name, bytes ?? 0, contentType ?? '') ? 'folder' : 'object',
    bytes,
    modifiedAt: time === undefined ? null : new Date(`${time}Z`).toISOString(),
    etag: isMarker ? null : (row.slo_etag?.replaceAll('"', '') ?? row.hash ?? null),
    contentType: isMarker ? null : contentType,
    ...(versionId !== undefined && { versionId, latest: row.is_latest === true }),
    ...(row.moved_from && { movedFrom: { name: row.moved_from, versionId: String(row.moved_from_version) } }),
  };
}
