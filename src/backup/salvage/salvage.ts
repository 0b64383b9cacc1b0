/** Lets a restore with `--i-accept-loss` read the damaged manifests of volumes and snapshots. It changes no file. */
import type { LostRange } from '../../api/backups/restore-views.ts';
import { BoundedMap } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { regionBytes } from '../layers/format.ts';
import { IndexReader } from '../layers/index-reader.ts';
import {
  decodeBody,
  decodeHeader,
  MAX_MANIFEST_BYTES,
  type Manifest,
  type ManifestSource,
  openManifest,
  type StoredHeader,
} from '../manifest.ts';
import { isUnreadable } from '../target/errors.ts';
import { MANIFESTS, sha256 } from '../target/format.ts';
import { correctByte, correctHeader } from './header.ts';
import { salvageTable } from './table.ts';

/** A restore reads a header several times, and a table can take hundreds of MiB. */
const CACHED_MANIFESTS = 4;

export function salvaging<Context extends TargetContext>(
  { acceptLoss }: { readonly acceptLoss?: boolean | undefined },
  context: Context,
): Context {
  if (!acceptLoss) return context;
  const cache = new BoundedMap<string, Promise<Manifest | null>>(CACHED_MANIFESTS);
  const salvage = (id: string) => cache.touch(id) ?? cache.set(id, salvageManifest(id, context));
  return { ...context, target: { ...context.target, salvage } satisfies ManifestSource };
}

async function salvageManifest(id: string, context: TargetContext): Promise<Manifest | null> {
  const { target, signal } = context;
  const content = await target.readUnauthenticated(`${MANIFESTS}/${id}`, MAX_MANIFEST_BYTES);
  const start = content && (await correctHeader(content, () => signal.throwIfAborted()));
  const header = start && decodeIfValid(start, id);
  if (!content || !start || !header || (header.part ?? 'snapshot') !== 'snapshot') return null;
  const lines = content.subarray(start.length);
  if (header.indexHeight !== undefined) return salvageIndexed(header, Buffer.from(lines), context);
  const { table, gaps } = salvageTable(lines, header);
  const caveat = target.isEncrypted ? ', but their authenticity is unverified' : '';
  const state =
    sha256(lines) === header.tableSha256
      ? `its header and its chunk table match their checksums${caveat}`
      : "each restored chunk is intact, but its position is unverified; check the volume's file system";
  const warning = `the manifest of backup ${id} is damaged, and was salvaged: ${state}`;
  return { header, table, salvaged: { gaps, warning } };
}

/** The root is short, so a wrong byte is corrected as in the header. Unreadable index nodes leave gaps. */
async function salvageIndexed(header: StoredHeader, root: Buffer, context: TargetContext): Promise<Manifest | null> {
  const { id, size, tableSha256 } = header;
  const report = () => context.signal.throwIfAborted();
  if (sha256(root) !== tableSha256 && !(await correctByte(root, tableSha256, report))) return null;
  const gaps: LostRange[] = [];
  const manifest = await openManifest(decodeBody(header, root, id), new IndexReader(context), (first, end) => {
    const offset = first * regionBytes(header);
    gaps.push({ offset, length: Math.min(end * regionBytes(header), size) - offset });
  });
  const caveat = context.target.isEncrypted ? ', but the authenticity of its header is unverified' : '';
  const state = gaps.length > 0 ? 'a part of its index is lost' : 'its header and its index match their checksums';
  const warning = `the manifest of backup ${id} is damaged, and was salvaged: ${state}${caveat}`;
  return { ...manifest, salvaged: { gaps, warning } };
}

function decodeIfValid(start: Buffer, id: string) {
  try {
    return decodeHeader(start, id, id).header;
  } catch (error) {
    // The caller reports its own error for a newer manifest, or for that of another backup.
    if (isUnreadable(error)) return null;
    throw error;
  }
}
