/** Deleted folders whose name a file has taken. The gateway allows both, but the page would show one name twice. */
import type { Query } from '../../../../object-client/objects/trash.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { findFreeName } from '../names.ts';
import { type Entry, parentOf } from '../places.ts';
import { trashOf } from './contents.ts';

export class FileConflicts {
  private readonly session: Session;
  private readonly isFile = new Map<string, boolean>();

  constructor(session: Session) {
    this.session = session;
  }

  /** Returns the file that has the name of a folder in this path, or null. */
  async findFile(bucket: string, path: string): Promise<string | null> {
    for (let end = path.indexOf('/', 1); end !== -1; end = path.indexOf('/', end + 1)) {
      const name = path.slice(0, end);
      const key = `${bucket}/${name}`;
      if (!this.isFile.has(key))
        this.isFile.set(key, (await trashOf(this.session, bucket).container.probe(name)) === 'object');
      if (this.isFile.get(key)) return name;
    }
    return null;
  }
}

/**
 * Returns a selection for each deleted object, which restores it in a folder such as `N (2)` beside the file `N`.
 * `folders` has the names that one action has chosen so far.
 */
export async function restoresBesideFile(
  session: Session,
  bucket: string,
  { to, ...selection }: Query,
  file: string,
  folders: Map<string, string>,
): Promise<Query[]> {
  const key = `${bucket}/${file}`;
  if (!folders.has(key)) {
    const entry = { account: session.account, bucket, name: `${file}/`, isFolder: true } as Entry;
    const parent = parentOf(entry);
    folders.set(key, parent.name + (await findFreeName(session, parent, entry, new Set())));
  }
  const selections: Query[] = [];
  for await (const { objects } of trashOf(session, bucket).pages('list', [selection], {}))
    for (const { name } of objects)
      selections.push({ name, deletion: selection.deletion!, to: folders.get(key)! + (to ?? name).slice(file.length) });
  return selections;
}
