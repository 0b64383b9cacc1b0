/** Lets a restore with `--i-accept-loss` read the damaged manifests of volumes and snapshots. It changes no file. */
import { BoundedMap } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { decodeHeader, MAX_MANIFEST_BYTES, type Manifest, type ManifestSource } from '../manifest.ts';
import { isUnreadable } from '../target/errors.ts';
import { MANIFESTS, sha256 } from '../target/format.ts';
import { correctHeader } from './header.ts';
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

async function salvageManifest(id: string, { target, signal }: TargetContext): Promise<Manifest | null> {
  const content = await target.readUnauthenticated(`${MANIFESTS}/${id}`, MAX_MANIFEST_BYTES);
  const start = content && (await correctHeader(content, () => signal.throwIfAborted()));
  const header = start && decodeIfValid(start, id);
  if (!content || !start || !header || (header.part ?? 'snapshot') !== 'snapshot') return null;
  const lines = content.subarray(start.length);
  const { table, gaps } = salvageTable(lines, header);
  const caveat = target.isEncrypted ? ', but their authenticity is unverified' : '';
  const state =
    sha256(lines) === header.tableSha256
      ? `its header and its chunk table match their checksums${caveat}`
      : "each restored chunk is intact, but its position is unverified; check the volume's file system";
  const warning = `the manifest of backup ${id} is damaged, and was salvaged: ${state}`;
  return { header, table, salvaged: { gaps, warning } };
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
