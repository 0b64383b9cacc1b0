/** A deletion is one action of a user, which may remove many objects. The trash treats it as one entry. */
import type { Headers } from '../container.ts';
import type { DeletedView, Query, Trash } from './trash.ts';

/** The older ones are left out, which bounds the memory. */
export const MAX_DELETIONS = 10_000;

export interface Deletion {
  readonly id: string;
  /** `files` are several that were deleted from a folder. */
  readonly kind: 'file' | 'folder' | 'files';
  /** The path of a folder ends with a slash, or is empty. */
  readonly path: string;
  /** Without the markers of folders. */
  readonly files: number;
  readonly bytes: number;
  readonly deletedAt: string;
  /** When its first object expires. */
  readonly expiresAt: string | null;
}

export function newDeletionId(): string {
  const random = crypto.getRandomValues(new Uint8Array(8));
  return `d${Array.from(random, (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

/** `folder` is the deleted folder without its slash, or empty. */
export const deletionHeaders = (id: string, folder = ''): Headers => ({
  'x-deletion-id': id,
  ...(folder !== '' && { 'x-deletion-folder': encodeURIComponent(folder) }),
});

/** Selects what a deletion has removed. The marker of a folder may lack the slash. */
export function selectionOf({ id, kind, path }: Pick<Deletion, 'id' | 'kind' | 'path'>): Query {
  if (kind === 'file') return { name: path, deletion: id };
  return { prefix: kind === 'folder' ? path.slice(0, -1) : path, deletion: id };
}

/** A numeric id is a version number, which also orders the deletions of one millisecond. */
export const newestFirst = (a: Deletion, b: Deletion): number =>
  Date.parse(b.deletedAt) - Date.parse(a.deletedAt) || Number(b.id) - Number(a.id) || 0;

/**
 * Returns the deletions below a folder, newest first, or with `deletionId` each file of one. A purge with `horizon`
 * spares what is deleted after the listing.
 */
export async function listDeletions(trash: Trash, prefix: string, deletionId?: string) {
  let found = new Map<string, Deletion>();
  let [horizon, isComplete] = ['', true];
  const newest = () => [...found].sort(([, a], [, b]) => newestFirst(a, b)).slice(0, MAX_DELETIONS);
  for await (const page of trash.pages('list', [{ prefix }], deletionId ? { deletion: deletionId } : {})) {
    horizon ||= page.horizon;
    for (const object of page.objects) {
      const single = deletionOf(object, deletionId === undefined ? prefix : null);
      const key = deletionId === undefined ? single.id : object.name;
      found.set(key, found.has(key) ? join(found.get(key)!, single) : single);
    }
    isComplete &&= found.size <= MAX_DELETIONS;
    if (found.size > 2 * MAX_DELETIONS) found = new Map(newest());
  }
  return { deletions: newest().map(([, deletion]) => deletion), horizon, isComplete };
}

/** A deleted folder counts only if it is below `prefix`, because the listing has only a part of any other. */
function deletionOf(object: Omit<DeletedView, 'path'>, prefix: string | null): Deletion {
  const { name, deletionId: id = '', deletedFolder, bytes, deletedAt = '', expiresAt = null } = object;
  const folder = prefix !== null && deletedFolder?.startsWith(prefix) ? deletedFolder : null;
  const files = Number(!name.endsWith('/') && `${name}/` !== folder);
  return { id, kind: folder ? 'folder' : 'file', path: folder ?? name, files, bytes: bytes ?? 0, deletedAt, expiresAt };
}

function join(a: Deletion, b: Deletion): Deletion {
  let path = a.path.slice(0, a.path.lastIndexOf('/') + 1);
  while (!b.path.startsWith(path)) path = path.slice(0, path.slice(0, -1).lastIndexOf('/') + 1);
  return {
    id: a.id,
    kind: a.kind === 'folder' && a.path === b.path ? 'folder' : 'files',
    path,
    files: a.files + b.files,
    bytes: a.bytes + b.bytes,
    deletedAt: [a.deletedAt, b.deletedAt].sort()[1]!,
    expiresAt: [a.expiresAt, b.expiresAt].filter((time) => time !== null).sort()[0] ?? null,
  };
}
