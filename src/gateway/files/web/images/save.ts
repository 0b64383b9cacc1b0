/** Saves a snapshot as an ordinary file, which shares the snapshot's blocks. It needs no browser. */
import { Container } from '../../../../object-client/container.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { gatewayCodeOf } from '../../../../object-client/responses.ts';
import { checkName, resolvePath } from '../names.ts';
import type { Entry, Place } from '../places.ts';

/** A copy has its own ETag, so a retry recognizes its earlier success by this metadata. */
const SOURCE = 'x-object-meta-snapshot-etag';

/**
 * Returns the typed path as the page would spell it. It refuses a path that would give a file and a folder the same
 * name. `saveSnapshot` refuses the name of another file.
 */
export async function checkImageName(session: Session, bucket: Place, typed: string): Promise<string> {
  const container = new Container(session, bucket.account, bucket.bucket);
  let path = '';
  for (const part of typed.split('/')) {
    if (path !== '' && (await container.probe(path)) === 'object')
      throw new Error(`“${path}” is a file, and cannot be a folder too: choose another name`);
    const folder = { ...bucket, name: path && `${path}/` };
    path = folder.name + (await resolvePath(session, folder, checkName(folder, part)));
  }
  if ((await container.hasObjects(`${path}/`)) || (await container.probe(path)) === 'folder')
    throw new Error(`a folder named “${path}” already exists: choose another name`);
  return path;
}

/** Never replaces a file, and never saves a newer snapshot that has taken the name of the listed one. */
export async function saveSnapshot(session: Session, snapshot: Entry, image: Place): Promise<void> {
  const source = { container: new Container(session, snapshot.account, snapshot.bucket), name: snapshot.name };
  const bucket = new Container(session, image.account, image.bucket);
  try {
    await bucket.copy(source, image.name, {
      [SOURCE]: snapshot.etag!,
      'if-none-match': '*',
      'if-match': `"${snapshot.etag}"`,
    });
  } catch (error) {
    if (gatewayCodeOf(error) !== 'unmet') throw error;
    const existing = await bucket.stat(image.name);
    if (existing === 'missing') throw new Error('another snapshot has this name now: reload the page');
    if (existing === 'forbidden' || existing.headers?.[SOURCE] !== snapshot.etag)
      throw new Error(`a file named “${image.name}” already exists: choose another name`);
  }
}
