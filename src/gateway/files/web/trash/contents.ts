/** Reads the trash of a bucket, one folder at a time. */
import { type Skipped, Trash } from '../../../../object-client/objects/trash.ts';
import type { Session } from '../../../../object-client/protocol.ts';

const MIN_PAGE_ROWS = 100;

export interface DeletedItem {
  /** A folder's name ends with a slash. It is empty for the whole bucket. */
  readonly name: string;
  /** The marker of a folder is not a folder: it has the same name, but stands only for itself. */
  readonly isFolder: boolean;
  readonly bytes?: number | null;
  readonly deletedAt?: string;
  readonly expiresAt?: string | null;
}

export const trashOf = (session: Session, bucket: string): Trash =>
  new Trash(session, { account: session.account, container: bucket, name: '', isFolder: true });

/** A file never selects the folder of the same name. */
export const selectionsOf = (items: readonly DeletedItem[]) =>
  items.map(({ name, isFolder }): Record<string, string> => (isFolder ? { prefix: name } : { name }));

/** A page of the gateway may be empty, so this joins them. `horizon` excludes what is deleted after the listing. */
export async function listDeleted(trash: Trash, prefix: string, cursor: string) {
  const items = new Map<string, DeletedItem>();
  let [next, horizon]: [string | null, string] = [null, ''];
  for await (const page of trash.pages('list', [{ prefix }], { shallow: 'true', cursor })) {
    for (const name of page.folders) items.set(name, { name, isFolder: true });
    for (const object of page.objects) items.set(object.name, { ...object, isFolder: false });
    [next, horizon] = [page.next, horizon || page.horizon];
    if (items.size >= MIN_PAGE_ROWS) break;
  }
  return { items: [...items.values()].sort((a, b) => Number(b.isFolder) - Number(a.isFolder)), next, horizon };
}

const REASONS: Readonly<Record<string, string>> = {
  changed: 'It was changed or restored in the meantime.',
  locked: 'An object lock protects it.',
  forbidden: 'A bucket policy forbids it.',
  'manifest-reach': 'You may not read its segments.',
  'over-quota': 'It would exceed your quota.',
  'would-expose': 'It was hidden when it was deleted, and more people could view it now.',
  'missing-segment': 'It consists of segments, which must be restored first.',
  'other-writer': 'Another user or key has uploaded it in segments.',
  'versioning-suspended': 'Versioning is suspended. Turn the trash on first.',
};

export const describeSkip = ({ reason }: Skipped): string =>
  REASONS[reason] ?? `The server has refused it (${reason}).`;
