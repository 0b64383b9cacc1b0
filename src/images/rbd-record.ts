/**
 * What exports record in the metadata of an RBD image. It is one value, so that one write both records the new link and
 * removes the mark. A record only saves reading or permits a resumption, so an unreadable one counts as none.
 */
import { imageIdentity, queryRbd, type RbdInfo, type RbdName, runRbd } from './rbd-tool.ts';

const METADATA_KEY = 'archipelago.export';

export interface ExportRecord {
  /** The RBD snapshot with the identity `snapshot` equals the state with the key `state`. */
  readonly link?: { readonly snapshot: string; readonly state: string } | undefined;
  /** The mark of an interrupted export: each sector is that of the state `base` or of one of the `targets`. */
  readonly partial?: { readonly base: string; readonly targets: readonly string[] } | undefined;
}

/** Returns the stored text, for `parseRecord`. While it runs, it is a watcher of the image. */
export async function readRecord(name: RbdName): Promise<string | undefined> {
  return (await queryRbd(name, 'image-meta list'))[METADATA_KEY];
}

/** A clone or copy inherits the metadata, so a record names its image. */
export function parseRecord(text: string | undefined, info: RbdInfo): ExportRecord {
  try {
    const { image, link, partial } = JSON.parse(text ?? '{}');
    if (image !== imageIdentity(info)) return {};
    return {
      link: link ? { snapshot: String(link.snapshot), state: String(link.state) } : undefined,
      partial: partial ? { base: String(partial.base), targets: partial.targets.map(String) } : undefined,
    };
  } catch {
    return {};
  }
}

export async function writeRecord(name: RbdName, info: RbdInfo, record: ExportRecord): Promise<void> {
  await runRbd(name, ['image-meta', 'set'], METADATA_KEY, JSON.stringify({ image: imageIdentity(info), ...record }));
}
