/** The TypeScript interface and the loader of the native librados binding (`native/addon.cc`). */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { ArchipelagoError, type Installation, installation } from '../../base/index.ts';

/** An opaque cluster handle of the binding. */
export type NativeCluster = { readonly brand: 'NativeCluster' };

/**
 * The steps of a mutation, in execution order. The values must match those in the binding. `operation-shapes.ts` limits
 * their combinations.
 */
export const CREATE_EXCLUSIVE = 1;
/** Requires the stored epoch to equal the value passed as the length. */
export const SUCCEED = 2;
/**
 * Requires the stored epoch not to exceed the given one. A missing object fails with ENOENT, regardless of the other
 * steps.
 */
export const GUARD = 4;
/** Stores the epoch. */
export const STAMP = 8;
/** Sets an allocation hint with the expected object size. */
export const HINT = 16;
/** Truncates to the offset. */
export const CUT = 32;
export const WRITE = 64;
export const WRITE_FULL = 128;
export const ZERO = 256;
export const REMOVE = 512;
/** Stores the data as the attribute `segments`. */
export const SET_SEGMENTS = 1024;
/** Runs the mutation even in a full pool, although it consumes space. */
export const EVEN_WHEN_FULL = 2048;
/** Stores the data as the attribute `slots`. */
export const SET_SLOTS = 4096;

/** Object kinds. A kind and two numbers name an object. */
export const BLOCK = 0;
export const PAGE = 1;
export const HEADER = 2;
export const JOURNAL = 3;
/** The first number selects the pool. */
export const SUPERBLOCK = 4;
export const NOTE = 5;
export const COPY = 6;
/** A slot of a write log. */
export const WRITES = 7;
/** The list of classes. */
export const CLASSES = 8;

/** The extended attributes of a header object. */
export const EPOCH_ATTRIBUTE = 0;
export const SEGMENTS_ATTRIBUTE = 1;
export const SLOTS_ATTRIBUTE = 2;

export const MAPS_POOL = 0;
export const BLOCKS_POOL = 1;

/** The higher bits of the kind of a block object select a further pool. */
const POOL_SHIFT = 8;

export const inPool = (kind: typeof BLOCK, pool: number) => (pool === BLOCKS_POOL ? kind : kind | (pool << POOL_SHIFT));

export const isBlock = (kind: number) => kind % (1 << POOL_SHIFT) === BLOCK;

export function poolOf(kind: number, first: number): number {
  if (kind === SUPERBLOCK) return first;
  return isBlock(kind) ? kind >> POOL_SHIFT || BLOCKS_POOL : MAPS_POOL;
}

/** Several ranges of an object: offsets and non-empty buffers in turn. */
export type Extents = readonly (number | Uint8Array)[];

export interface NativeBinding {
  /** `completed` is called on the main thread after (slot, result) pairs have been written to `results`. */
  open(results: Int32Array, completed: (count: number) => void): NativeCluster;
  /** The slot's text names the step that failed: `configuration` or `connection`. */
  connect(cluster: NativeCluster, slot: number, user: string, conf: string): void;
  /** Completes with Ceph's id of the pool. Until then, operations in `pool` fail as in a deleted pool. */
  openPool(cluster: NativeCluster, slot: number, pool: number, name: string, namespace: string): void;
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
    data: Uint8Array | Extents | null,
    expectedBytes: number,
  ): void;
  /** Completes with the number of bytes read into `into`. */
  read(
    cluster: NativeCluster,
    slot: number,
    kind: number,
    first: number,
    second: number,
    offset: number,
    into: Uint8Array,
  ): void;
  /** Fills all extents in one operation, with zeros beyond the end of the object. */
  readExtents(cluster: NativeCluster, slot: number, kind: number, first: number, second: number, into: Extents): void;
  /** Reads an attribute of the volume's header into `into`, and completes with its length. */
  readAttribute(cluster: NativeCluster, slot: number, volume: number, attribute: number, into: Uint8Array): void;
  /** Completes with the size in bytes. */
  stat(cluster: NativeCluster, slot: number, kind: number, first: number, second: number): void;
  /** Completes with the size without holes, or with EOPNOTSUPP if the pool or librados cannot report it. */
  sumExtents(cluster: NativeCluster, slot: number, kind: number, first: number, second: number): void;
  /**
   * Completes with the number of names in the slot's text, one per line. `listing` is an id that the caller chooses. A
   * listing starts with its first call, and ends with a short batch or when `limit` is 0.
   */
  list(cluster: NativeCluster, slot: number, pool: number, listing: number, limit: number, start: number): void;
  /** The slot's text has a line for each attribute of the pool's object `keys`: the name, a space, and hex digits. */
  readKeys(cluster: NativeCluster, slot: number, pool: number): void;
  /** Sets an attribute of that object, or removes it if `value` is null. */
  changeKey(cluster: NativeCluster, slot: number, pool: number, name: string, value: Uint8Array | null): void;
  /** Sends a JSON command to the monitors. The slot's text is the reply. */
  monitorCommand(cluster: NativeCluster, slot: number, command: string): void;
  /** Returns a release of Ceph, such as `20.2.4`, or the empty string. */
  libradosVersion(): string;
  takeText(cluster: NativeCluster, slot: number): string;
  /** Must be called only after all other operations have completed. */
  close(cluster: NativeCluster, slot: number): void;
  /** Must be called only after `close` has completed. */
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

/** This error code stops the node, because a restarted data process would fail in the same way. */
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
