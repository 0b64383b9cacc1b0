/** Saves a snapshot as an ordinary file, which shares the snapshot's blocks. It needs no browser. */
import { Container } from '../../../../object-client/container.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { gatewayCodeOf } from '../../../../object-client/responses.ts';
import type { Entry, Place } from '../places.ts';

/** A copy has its own ETag, so a retry recognizes its earlier success by this metadata. */
const SOURCE = 'x-object-meta-snapshot-etag';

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
