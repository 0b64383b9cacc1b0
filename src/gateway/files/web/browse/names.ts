/** The names of new files and folders. It needs no browser. */
import { Container } from '../../../../object-client/container.ts';
import { type Session, utf8 } from '../../../../object-client/protocol.ts';
import { baseName, type Entry, type Place } from '../places.ts';

const MAX_PATH_BYTES = 1024;
const MAX_COPIES = 100;

/** Returns the typed name without surrounding spaces. It refuses what could not be a file on a user's computer. */
export function checkName(folder: Place, typed = ''): string {
  const name = typed.trim();
  if (/^\.{0,2}$/.test(name)) throw new Error('a name must not be empty, “.” or “..”');
  if (/[/\p{Cc}\p{Cs}]/u.test(name)) throw new Error('a name must not contain “/” or control characters');
  if (utf8(folder.name + name).length >= MAX_PATH_BYTES) throw new Error('this name is too long');
  return name;
}

/** Returns whether the folder has a file or a subfolder of this name. */
export async function isTaken(session: Session, folder: Place, name: string): Promise<boolean> {
  const container = new Container(session, folder.account, folder.bucket);
  const path = folder.name + name;
  const [own, hasContent] = await Promise.all([container.probe(path), container.hasObjects(`${path}/`)]);
  return own === 'object' || own === 'folder' || hasContent;
}

export async function refuseTaken(session: Session, folder: Place, name: string): Promise<void> {
  if (await isTaken(session, folder, name)) throw new Error(`“${name}” already exists. Choose another name`);
}

/** Returns the name without its extension. */
export const stemOf = (entry: Entry): string =>
  entry.isFolder ? baseName(entry) : baseName(entry).replace(/(?<=.)(\.tar)?\.\w+$/s, '');

/** Returns a name such as `report (2).pdf`. */
export async function findFreeName(session: Session, folder: Place, entry: Entry, reserved: ReadonlySet<string>) {
  const stem = stemOf(entry);
  for (let number = 2; number <= MAX_COPIES; number++) {
    const name = `${stem} (${number})${baseName(entry).slice(stem.length)}`;
    if (!reserved.has(name) && !(await isTaken(session, folder, name))) return name;
  }
  throw new Error(`the folder has too many copies of “${baseName(entry)}”. Choose another folder`);
}
