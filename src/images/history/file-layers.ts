/**
 * Opens the layers of a backing chain as states with identities.
 *
 * A layer's identity covers the real path, inode, birth time, size and mtime of its files, and the identity of the
 * layer below. It omits the ctime, which libvirt changes with the owner or label whenever a guest starts or stops. A
 * write sets the mtime, and a copy that preserves it brings that of its own content. An internal snapshot never
 * changes, so its identity has its id and date instead of the file's size and times.
 */
import { createHash, randomUUID } from 'node:crypto';
import { realpath, stat } from 'node:fs/promises';
import { type ChainImage, type Tree, withFile } from '../backing-chain.ts';
import { checkComplete, checkExtents } from '../disk.ts';
import { fileSource } from '../endpoints.ts';
import { runProgram } from '../programs.ts';
import { type Qcow2Snapshot, qcow2Snapshots, withActiveSnapshot } from '../qcow2-snapshots.ts';
import { optionsOf, qemuError } from '../qemu-nbd.ts';
import { serveSource } from '../source-server.ts';
import { FileState, type OwnContent, type ReadContext } from './file-state.ts';

/** Reproducible builds give all their files one mtime, such as 1970 or 1980. No real one is this old. */
const OLDEST_REAL_MTIME_MS = Date.UTC(2001, 0);

export interface FileLayer {
  readonly path: string;
  readonly state: FileState;
  /** Oldest first. */
  readonly snapshots: readonly (Qcow2Snapshot & { readonly state: FileState })[];
}

export const digestOf = (...parts: readonly unknown[]) =>
  createHash('sha256')
    .update(JSON.stringify(parts.map(String)))
    .digest('hex');

/** Returns the layers from the bottom up. `links` are ordered from the top down. Their files must have guards. */
export async function layersOf(
  links: readonly ChainImage[],
  rawBase: string | null,
  context: ReadContext,
): Promise<FileLayer[]> {
  const layers = rawBase === null ? [] : [await rawLayerOf(rawBase, context)];
  for (const image of links.toReversed()) layers.push(await layerOf(image, layers.at(-1)?.state ?? null, context));
  return layers;
}

async function rawLayerOf(path: string, context: ReadContext): Promise<FileLayer> {
  const tree: Tree = { driver: 'raw', file: { driver: 'file', filename: path } };
  const content = await activeContent({ what: path, files: [path], tree }, null, context.signal);
  return { path, state: new FileState({ ...content, check: async () => undefined }, null, context), snapshots: [] };
}

async function layerOf(image: ChainImage, below: FileState | null, context: ReadContext): Promise<FileLayer> {
  const { signal } = context;
  const content = await activeContent(image, below, signal);
  const state = new FileState({ ...content, check: () => checkComplete(image, signal) }, below, context);
  const place = await placeOf(image.path);
  const snapshots = (await snapshotsOf(image)).map((snapshot) => {
    const identity = identityOn(below, place, snapshot.id, snapshot.dateNs, snapshot.sizeBytes);
    const own = { identity, ...snapshotContent(image, state, snapshot, signal) };
    return { ...snapshot, state: new FileState(own, below, context) };
  });
  return { path: image.path, state, snapshots };
}

async function activeContent(
  { what, files, tree }: Pick<ChainImage, 'what' | 'files' | 'tree'>,
  below: FileState | null,
  signal: AbortSignal,
): Promise<Omit<OwnContent, 'check'>> {
  return {
    identity: identityOn(below, tree.driver, ...(await Promise.all(files.map(versionOf)))),
    what,
    sizeBytes: await diskSizeOf(optionsOf(tree), what, signal),
    attach: async () => ({ tree, close: async () => undefined }),
  };
}

const identityOn = (below: FileState | null, ...parts: unknown[]) => `file:${digestOf(below?.identity, ...parts)}`;

async function placeOf(path: string): Promise<string> {
  return `${await realpath(path)} ${(await stat(path, { bigint: true })).ino}`;
}

async function versionOf(path: string): Promise<string> {
  const stats = await stat(path, { bigint: true });
  // Nothing shows whether a block device has changed, so it is never recognized.
  if (!stats.isFile()) return randomUUID();
  const changedNs = stats.mtimeMs < OLDEST_REAL_MTIME_MS ? stats.ctimeNs : stats.mtimeNs;
  // A new file may get the inode of a removed one.
  return `${await placeOf(path)} ${stats.birthtimeNs} ${stats.size} ${changedNs}`;
}

async function diskSizeOf(image: string, what: string, signal: AbortSignal): Promise<number> {
  const { status, stdout, stderr } = await runProgram('qemu-img', ['info', '--output=json', image], { signal });
  if (status !== 0) throw qemuError(`cannot open ${what}`, stderr.replaceAll(image, what));
  return JSON.parse(stdout)['virtual-size'];
}

async function snapshotsOf({ what, path, format }: ChainImage): Promise<Qcow2Snapshot[]> {
  if (format !== 'qcow2') return [];
  const snapshots = await withFile(path, (file) => qcow2Snapshots(file, what));
  return snapshots.toSorted((a, b) => Number(a.dateNs - b.dateNs));
}

function snapshotContent(
  image: ChainImage,
  layer: FileState,
  snapshot: Qcow2Snapshot,
  signal: AbortSignal,
): Omit<OwnContent, 'identity'> {
  const what = `the snapshot ${JSON.stringify(snapshot.name)} of ${image.what}`;
  const attach: OwnContent['attach'] = async () => {
    const file = await fileSource(image.path, image.what);
    try {
      const { socket, close } = await serveSource(await withActiveSnapshot(file, snapshot));
      return {
        tree: { ...image.tree, file: { driver: 'nbd', server: { type: 'unix', path: socket } } },
        close: () => close().finally(() => file.close()),
      };
    } catch (error) {
      await file.close();
      throw error;
    }
  };
  const check = async () => {
    // The check of the layer covers the tables of all its snapshots.
    await layer.check();
    const { tree, close } = await attach();
    await checkExtents({ ...image, what, tree }, signal).finally(close);
  };
  return { what, sizeBytes: snapshot.sizeBytes, attach, check };
}
