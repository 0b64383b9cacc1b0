/** The native binding to librados (`native/addon.cc`): its functions as JavaScript sees them, and how it is found. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { ArchipelagoError, type Installation, installation } from '../../base/index.ts';

/** An open cluster as the binding knows it. */
export type NativeCluster = { readonly brand: 'NativeCluster' };

/** What a mutation consists of, in the order in which it is done. The numbers are those of the binding. */
export const CREATE_EXCLUSIVE = 1;
/** The stored epoch must be the one that is given as the length. */
export const SUCCEED = 2;
/**
 * The stored epoch must not be above the given one. A missing object fails with ENOENT, whatever else the mutation
 * would do.
 */
export const GUARD = 4;
/** Stores the epoch. */
export const STAMP = 8;
/** Says how large the object will get. */
export const HINT = 16;
/** Truncates to the offset before anything is written. */
export const CUT = 32;
export const WRITE = 64;
export const WRITE_FULL = 128;
export const ZERO = 256;
export const REMOVE = 512;
/** Stores the data as the attribute `segments`. */
export const SET_SEGMENTS = 1024;
/** Is done in a full pool too, though it takes room. */
export const EVEN_WHEN_FULL = 2048;

/** Kinds of objects; two numbers name one. */
export const BLOCK = 0;
export const PAGE = 1;
export const HEADER = 2;
export const JOURNAL = 3;
/** The first number says of which pool. */
export const SUPERBLOCK = 4;
export const NOTE = 5;
export const COPY = 6;

/** Attributes of a header. */
export const EPOCH_ATTRIBUTE = 0;
export const SEGMENTS_ATTRIBUTE = 1;

export const MAPS_POOL = 0;
export const BLOCKS_POOL = 1;

export interface NativeBinding {
  /** `completed` is called on the main thread after pairs of slot and result were put into `results`. */
  open(results: Int32Array, completed: (count: number) => void): NativeCluster;
  /** The slot's text names the step that failed: `configuration`, `connection` or a pool. */
  connect(
    cluster: NativeCluster,
    slot: number,
    user: string,
    conf: string,
    mapsPool: string,
    blocksPool: string,
    namespace: string,
  ): void;
  mutate(
    cluster: NativeCluster,
    slot: number,
    kind: number,
    first: number,
    second: number,
    steps: number,
    epoch: number,
    offset: number,
    length: number,
    data: Uint8Array | null,
    expectedBytes: number,
  ): void;
  /** Completes with the number of bytes that are in `into`. */
  read(
    cluster: NativeCluster,
    slot: number,
    kind: number,
    first: number,
    second: number,
    offset: number,
    into: Uint8Array,
  ): void;
  /** Completes with the length of an attribute of the volume's header, which is in `into`. */
  readAttribute(cluster: NativeCluster, slot: number, volume: number, attribute: number, into: Uint8Array): void;
  /** Completes with the size in bytes. */
  stat(cluster: NativeCluster, slot: number, kind: number, first: number, second: number): void;
  /**
   * Completes with the number of names in the slot's text, one a line. A listing is a number of the caller's choice; it
   * begins with its first call, and ends with a batch that is not full, or when `limit` is 0.
   */
  list(cluster: NativeCluster, slot: number, pool: number, listing: number, limit: number): void;
  /** Sends a command in JSON to the monitors. The slot's text is the reply. */
  monitorCommand(cluster: NativeCluster, slot: number, command: string): void;
  takeText(cluster: NativeCluster, slot: number): string;
  /** After every other operation has completed. */
  close(cluster: NativeCluster, slot: number): void;
  /** After `close` has completed. */
  dispose(cluster: NativeCluster): void;
}

let loaded: NativeBinding | null = null;

/**
 * Loads on first use, so that other stores need no librados. A missing or stale binding is built first: npm runs no
 * build when it upgrades the package.
 */
export function loadBinding(): NativeBinding {
  loaded ??= loadOrBuild(installation());
  return loaded;
}

function loadOrBuild({ kind, directory }: Installation): NativeBinding {
  try {
    return load(directory);
  } catch (error) {
    if (kind === 'deb')
      throw unusable(error, 'run `apt-get install --reinstall librados2`, and install the archipelago package again');
  }
  // If the build fails, so does the second attempt, and the command in the hint prints the reason.
  spawnSync('sh', [join(directory, 'scripts/build-rados.sh'), '--if-possible'], { stdio: 'ignore' });
  try {
    return load(directory);
  } catch (error) {
    throw unusable(error, `install librados-dev and g++, then run \`npm run build:rados\` in ${directory}`);
  }
}

function load(directory: string): NativeBinding {
  const path = join(directory, 'build/archipelago_rados.node');
  if (!existsSync(path)) throw new Error('it has not been built');
  // Checked before loading: a process cannot replace a library that it has loaded.
  if (!readFileSync(path).includes(sourceStamp(directory))) throw new Error('it was built for another version');
  return createRequire(import.meta.url)(path) as NativeBinding;
}

/** scripts/build-rados.sh compiles the same string into the binding. */
function sourceStamp(directory: string): string {
  const hash = createHash('sha256');
  for (const name of ['addon.cc', 'node_api_subset.h'])
    hash.update(readFileSync(join(directory, 'src/blocker/rados/native', name)));
  return `sources-${hash.digest('hex')}`;
}

/** The code stops the node: another data process would fail in the same way. */
function unusable(cause: unknown, hint: string): ArchipelagoError {
  const [reason] = (cause as Error).message.split('\n');
  return new ArchipelagoError(
    'not-found',
    `the store 'rados' cannot be used, because its binding to librados does not load: ${reason}`,
    {
      cause,
      hint,
    },
  );
}
