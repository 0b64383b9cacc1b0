/**
 * A trash enables versioning, but must not look like it to S3 clients: rclone deletes every version of what it purges
 * from a bucket whose versioning is enabled.
 */
import { mergeHeaders } from '../core/headers.ts';
import type { ContainerRecord } from '../core/records.ts';

/** `true` or `false`. Absent until the container has had a trash. */
const REQUESTED_HEADER = 'x-container-versioning-requested';

/** Whether the old versions are there for a trash, which may have an unlimited retention by now. */
export const servesTrash = ({ headers, configurations }: ContainerRecord): boolean =>
  REQUESTED_HEADER in headers || configurations?.lifecycleTrash !== undefined;

/** Whether a client has set the container's versioning itself. */
export function isVersioningRequested(record: ContainerRecord): boolean {
  if (record.lock !== undefined) return true;
  return servesTrash(record) ? record.headers[REQUESTED_HEADER] === 'true' : record.versioning !== undefined;
}

/** Enables versioning without a client's request for it. */
export function withImpliedVersioning(record: ContainerRecord): ContainerRecord {
  const isRequested = record.versioning === 'enabled' && isVersioningRequested(record);
  return { ...record, versioning: 'enabled', headers: { ...record.headers, [REQUESTED_HEADER]: String(isRequested) } };
}

/** Records that a client has enabled or suspended versioning. A suspension ends what remained of a trash. */
export function withRequestedVersioning(record: ContainerRecord): ContainerRecord {
  if (!servesTrash(record)) return record;
  const change = { [REQUESTED_HEADER]: record.versioning === 'enabled' ? 'true' : '' };
  return { ...record, headers: mergeHeaders(record.headers, change) };
}
